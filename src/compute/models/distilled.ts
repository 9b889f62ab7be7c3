import * as tf from '@tensorflow/tfjs-core'
import { MurmurError } from '../../core/errors.ts'
import { createFrozen } from './create-frozen.ts'
import type { DistillationSettings } from './distillation-settings.ts'
import type { FrozenModel } from './frozen-model.ts'
import { crossEntropy, softCrossEntropy } from './layers.ts'
import type { NamedTensors, Packing, SequenceModel } from './model.ts'

/** The prefix that tells the teacher's parameters from the student's. */
const PREFIX = 'teacher.'

/**
 * Returns the student with a distillation loss, which compares its predictions with those of a teacher (Hinton et al.
 * 2015, arXiv:1503.02531) at temperature 1. Like the ordinary loss, it is a cross-entropy in nats per token. Evaluation
 * stays as it is.
 * @throws MurmurError `MODEL_MISMATCH` if the teacher has a smaller vocabulary or context
 */
export async function distilled(
  student: SequenceModel,
  frozen: FrozenModel,
  { share }: DistillationSettings,
): Promise<SequenceModel> {
  const teacher = await openTeacher(frozen, student)
  const { layout, parameters } = frozen.memory
  const tensors = layout.tensors.map(tensor => ({ ...tensor, name: PREFIX + tensor.name }))
  const loss = (parameters: NamedTensors, { inputs, targets, weights }: NamedTensors, packing?: Packing): tf.Scalar => {
    const logits = rowsOf(student.logits(parameters, inputs!, packing), student)
    const own = Object.fromEntries(layout.tensors.map(({ name }) => [name, parameters[PREFIX + name]!]))
    const taught = softCrossEntropy(logits, rowsOf(teacher.logits(own, inputs!, packing), student), weights)
    if (share === 1) return taught
    const told = crossEntropy(logits, tf.reshape(targets!, [-1]), weights)
    return tf.add(tf.mul(taught, share), tf.mul(told, 1 - share))
  }
  return {
    ...student,
    parts: undefined,
    frozen: { layout: { ...layout, tensors }, parameters },
    loss: (parameters, batch) => loss(parameters, batch),
    packedLoss: loss,
  }
}

async function openTeacher(frozen: FrozenModel, student: SequenceModel): Promise<SequenceModel> {
  const teacher = await createFrozen(frozen)
  for (const key of ['vocabulary', 'context'] as const) {
    if (teacher[key] >= student[key]) continue
    throw new MurmurError({
      code: 'MODEL_MISMATCH',
      message: `Expected a teacher with a ${key} of at least ${student[key]} tokens, got ${teacher[key]}`,
      details: { key, expected: student[key], found: teacher[key] },
    })
  }
  return teacher
}

/**
 * Flattens logits and cuts them to the student's vocabulary, [batch, time, any] -> [batch * time, vocabulary]. A
 * teacher may have embeddings that stand for no token.
 */
function rowsOf(logits: tf.Tensor, { vocabulary }: SequenceModel): tf.Tensor {
  const rows = tf.reshape(logits, [-1, logits.shape.at(-1)!])
  return rows.shape[1] === vocabulary ? rows : tf.slice(rows, [0, 0], [-1, vocabulary])
}
