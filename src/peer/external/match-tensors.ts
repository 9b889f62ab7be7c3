import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/layout.ts'
import { elements } from '../../pretrained/huggingface/safetensors.ts'
import type { ExternalModel } from './external-trainer.ts'

/** Values that are adjacent both in the run's vector, from `offset`, and in the trainer's, from `own`. */
export interface Span {
  offset: number
  own: number
  length: number
}

/** Rounding to bfloat16 changes a value by up to 0.4%. */
const TOLERANCE = 0.01

/** A PEFT model under the names that murmur gives to a LoRA adapter. */
export function withAdapterNames({ tensors, constants = {} }: ExternalModel): ExternalModel {
  const rename = (name: string): string =>
    name.replace(/^(base_model\.model\.)?(transformer\.)?/, '').replace(/(\.lora_[AB])\.[^.]+(\.weight)$/, '$1$2')
  return {
    tensors: tensors.map(({ name, shape }) => ({ name: rename(name), shape })),
    constants: Object.fromEntries(Object.entries(constants).map(([name, values]) => [rename(name), values])),
  }
}

/**
 * Finds the run's tensors by name in a trainer, which may have them in another order.
 * @throws MurmurError `MODEL_MISMATCH` with the first tensor that differs
 */
export function matchTensors(run: ParameterLayout, { tensors }: ExternalModel): Span[] {
  const unmatched = new Map<string, { shape: readonly number[]; own: number }>()
  let end = 0
  for (const { name, shape } of tensors) {
    unmatched.set(name, { shape, own: end })
    end += elements(shape)
  }
  const spans: Span[] = []
  for (const { name, shape, offset, length } of run.tensors) {
    const found = unmatched.get(name)
    if (!found) throw mismatch(name, `[${shape.join(', ')}] is trained in the run, but missing, frozen or tied here`)
    if (found.shape.join() !== shape.join())
      throw mismatch(name, `has shape [${found.shape.join(', ')}] here and [${shape.join(', ')}] in the run`)
    unmatched.delete(name)
    const last = spans.at(-1)
    if (last && last.own + last.length === found.own) last.length += length
    else spans.push({ offset, own: found.own, length })
  }
  const [extra] = unmatched.keys()
  if (extra !== undefined) throw mismatch(extra, 'is trained here, but not in the run')
  return spans
}

/** @throws MurmurError `MODEL_MISMATCH` with the first constant that differs */
export function requireSameConstants(run: ExternalModel, own: ExternalModel): void {
  const here = new Map(Object.entries(own.constants ?? {}))
  for (const [name, expected] of Object.entries(run.constants ?? {})) {
    const found = here.get(name)
    if (!found) continue
    const distance = Math.hypot(...expected.map((value, i) => value - (found[i] ?? 0)))
    if (distance <= TOLERANCE * Math.hypot(...expected)) continue
    const values = expected.length === 1 ? `is ${found[0]} here and ${expected[0]} in the run` : undefined
    throw mismatch(name, values ?? "is frozen, so it does not travel, and its values are not the run's")
  }
}

function mismatch(tensor: string, problem: string): MurmurError {
  const message = `This model differs from the run's: ${tensor} ${problem}`
  return new MurmurError({ code: 'MODEL_MISMATCH', message, details: { tensor } })
}
