import { CORPUS_PARTITIONS } from '../../compute/data/partitions/peer-partition.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Recorded } from '../../core/events/telemetry.ts'
import type { NetworkInit } from '../../peer/connection/open-transport.ts'
import { type LaunchInit, startPeer, trainAlone } from '../../peer/launch.ts'
import type { Listening } from '../../peer/starting/setup/run-role.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import { latestCheckpoint } from '../../run/checkpoint/checkpoint.ts'
import { deliveredModel } from '../../run/checkpoint/delivered-model.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import type { FirstWeights } from '../../run/opening/first-weights.ts'
import { isLost, missingText } from '../../run/records/result-text.ts'
import { parseSpecification } from '../../run/specification/parse.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

export interface RetrainInit extends TrainInPlaceInit {
  /** The GGUF file of the model to learn from. For a pruned model, that is the original. */
  teacher: string
  steps: number
  /** The data to train on, written as `data` in run.yaml. @default the text that ships with murmur */
  data?: object | undefined
}

export interface TrainInPlaceInit extends Pick<LaunchInit, 'admission' | 'quorum' | 'reading' | 'keepsDetails'> {
  /** The run directory. An interrupted run continues there. */
  directory: string
  /** The number of compute threads. @default the machine's cores, shared with its other peers */
  threads?: number | undefined
  /** The network on which other peers can join the training. @default trains alone */
  network?: NetworkInit | undefined
  /** Called once others can join, with an invitation for them. */
  onInvitation?(invitation: string): void
  onResume?(step: number): void
  onWarning?(message: string): void
  /** Called after each step. @param loss the batch's loss against the teacher's predictions, in nats per token */
  onProgress(step: number, loss: number): void
}

/** The most tokens in a sequence, and the number of sequences in a step. */
const CONTEXT = 128
const BATCH = 4
/** The learning rate times the model's width. It is a tenth of what suits random parameters. */
const RATE_BY_WIDTH = 0.1

/**
 * Trains a model further, by distillation: its parameters change in place when all steps are done.
 * @throws MurmurError see `startPeer`; the signal's reason, after what was learned so far has been written to the run directory
 */
export async function retrainModel(model: LanguageModel, init: RetrainInit, signal: AbortSignal): Promise<void> {
  await trainInPlace(model, specificationOf(model, init), init, signal)
}

/** Trains a model in a run that the caller specifies, and replaces its parameters with the result. */
export async function trainInPlace(
  model: LanguageModel,
  specification: RunSpecification,
  init: TrainInPlaceInit,
  signal: AbortSignal,
): Promise<void> {
  let listening: Listening | undefined
  const write = (event: Recorded) => {
    if (event.type === 'step') init.onProgress(event.step, event.loss)
    if (event.type === 'warning' && event.reason !== 'weights-ignored') init.onWarning?.(event.message)
    if (event.type === 'result' && event.missing.some(isLost))
      init.onWarning?.(`The model may lack the data of ${missingText(event.missing.filter(isLost))}`)
  }
  const launch: Omit<LaunchInit, 'network'> = {
    directory: init.directory,
    compute: { threads: init.threads },
    weights: weightsOf(model),
    sinks: [{ write }],
    admission: init.admission,
    keepsDetails: init.keepsDetails,
    // Those who join only speed the training up, and the caller still has to write the model.
    quorum: init.quorum ?? 1,
    allowMissing: true,
    // These commands take no --set to answer with. Their data only restores a model, so leaving some out loses nothing.
    reading: { hiddenRows: 'skip', maxSkipped: 1, ...init.reading },
    onReady: async ({ resumedStep }) => {
      if (resumedStep !== undefined) init.onResume?.(resumedStep)
    },
    onListening: async where => {
      listening = where
      if (where.invitations[0]) init.onInvitation?.(where.invitations[0])
    },
  }
  const { network } = init
  // A model with a site's expert gets here with a network only if its user has agreed: see `openToRewrite`.
  const { siteExpert: shareExpert } = model
  // The user has named the model that is to be shared, so an earlier attempt without peers needs no question.
  await (network
    ? startPeer(specification, { ...launch, network, shareExpert, shareModel: true }, signal)
    : trainAlone(specification, launch, signal))
  signal.throwIfAborted()
  await takeParameters(model, listening!)
}

function specificationOf({ settings, model }: LanguageModel, init: RetrainInit): RunSpecification {
  const { teacher, steps, data, network } = init
  const context = Math.min(CONTEXT, model.context)
  const width = 'width' in settings ? settings.width : 1
  return parseSpecification(
    JSON.stringify({
      name: 'retraining',
      model: { ...settings, context },
      teacher,
      // Those who join share one corpus, and need not keep pace.
      data: { partitions: network ? CORPUS_PARTITIONS : 1, ...data },
      batch: BATCH,
      steps,
      optimizer: { kind: 'adamw', learningRate: RATE_BY_WIDTH / width },
      evaluation: { every: steps, batches: 1 },
    }),
  )
}

/**
 * Offers a model's parameters as a run's first weights. The run takes only the beginning of some tensors, because its
 * context may be shorter, and some embeddings stand for no token.
 */
const weightsOf = ({ name, memory }: LanguageModel): FirstWeights => ({
  path: name,
  async read(layout, into) {
    for (const { name, offset, length } of layout.tensors) {
      into.set(valuesOf(memory, name).subarray(0, length), offset)
    }
  },
})

async function takeParameters({ memory }: LanguageModel, { run, directory, specification }: Listening): Promise<void> {
  const found = await latestCheckpoint(runPaths(directory).checkpoints, { runId: run })
  if (!found || found.state.step < specification.steps!) {
    throw new MurmurError({ code: 'CHECKPOINT_INVALID', message: `${directory} has no checkpoint of the last step` })
  }
  // The notices would name a directory that the user has not made.
  const { tensors, parameters } = (await deliveredModel(directory, found, () => {})).state
  let end = 0
  for (const { name, shape } of tensors) {
    const begin = end
    end += shape.reduce((product, size) => product * size, 1)
    valuesOf(memory, name).set(parameters.subarray(begin, end))
  }
}

function valuesOf({ layout, parameters }: LanguageModel['memory'], name: string): Float32Array {
  const { offset, length } = layout.tensors.find(tensor => tensor.name === name)!
  return parameters.subarray(offset, offset + length)
}
