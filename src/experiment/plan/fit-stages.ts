import { sizeOf } from '../../compute/engine/graph.ts'
import { adaptedLayers } from '../../compute/models/adapter.ts'
import type { SequenceModel } from '../../compute/models/model.ts'
import { baseStages } from '../../compute/models/stages.ts'
import { slotsFor } from '../../compute/pipeline/open-stage.ts'
import { passLimits } from '../../compute/pipeline/packed-passes.ts'

/** The bytes of one weight of a linear layer in each format, the more exact format first. */
const FORMATS = { bfloat16: 2, nf4: 4.5 / 8 } as const
type Format = keyof typeof FORMATS

/** The share of a device's memory that the weights may take in bfloat16. A PyTorch worker quantizes a larger base. */
const WEIGHTS_SHARE = 0.75

/** A stage's device holds the adapter and its gradient, both also in 16 bits, their sum, and the current and the predicted weights. */
const ADAPTER_COPIES = 6

/** How one pipeline stage fits the GPU of its host. */
export interface StageFit {
  blocks: number
  /** The bytes of memory of the stage's device. */
  memory: number
  /** The least memory that the stage needs in each format, with gradient checkpointing. */
  needs: Record<Format, number>
  /** The most exact format in which the stage fits; null if none does. */
  weights: Format | null
}

interface FitStagesInit {
  /** The bytes of memory of each stage's device. */
  memory: readonly number[]
  batch: number
  context: number
  /** The rank of the adapter, which is counted on all linear layers. @default none is counted */
  rank?: number
  /** The number of blocks of each stage. @default they are chosen */
  blocks?: readonly number[] | undefined
}

/**
 * Divides a base model's blocks among the GPUs of a pipeline, for `murmur plan`. The slowest stage sets the pace, so it
 * departs from the cut of equal work only for lack of memory.
 * @throws MurmurError see `baseStages`
 */
export function fitStages(base: SequenceModel, init: FitStagesInit): StageFit[] {
  const even = estimate(base, init)
  if (init.blocks) return even
  const exact = relieve(base, init, even, 'bfloat16')
  return exact.every(({ weights }) => weights === 'bfloat16') ? exact : relieve(base, init, even, 'nf4')
}

/** Moves blocks from the fullest device to the one with the fewest that has room, until all fit or none has room. */
function relieve(base: SequenceModel, init: FitStagesInit, stages: StageFit[], format: Format): StageFit[] {
  const fill = ({ needs, memory }: StageFit): number => needs[format] / memory
  const from = stages.reduce((a, b) => (fill(b) > fill(a) ? b : a))
  if (fill(from) <= 1 || from.blocks === 1) return stages
  for (const to of stages.toSorted((a, b) => a.blocks - b.blocks)) {
    const blocks = stages.map(stage => stage.blocks + Number(stage === to) - Number(stage === from))
    const moved = estimate(base, { ...init, blocks })
    if (fill(moved[stages.indexOf(to)]!) <= 1) return relieve(base, init, moved, format)
  }
  return stages
}

/** Estimates each stage's memory, as `make_plan` in python/src/murmur_mesh/_worker/device.py does on the device. */
function estimate(base: SequenceModel, { memory, batch, context, rank = 0, blocks: given }: FitStagesInit): StageFit[] {
  const waiting = slotsFor(memory.length, batch) - 1
  return baseStages(base, memory.length, given).map((parts, i) => {
    const parameters = base.parameters.filter(({ part }) => parts.some(({ name }) => name === part))
    const layers = adaptedLayers({ parameters }, [])
    // A part also lists the weights that get no adapter, such as experts.
    const all = parts.flatMap(part => part.parameters).reduce((sum, { shape }) => sum + sizeOf(shape), 0)
    const linear = layers.reduce((sum, { inputs, outputs }) => sum + inputs * outputs, 0)
    const units = layers.reduce((sum, { inputs, outputs }) => sum + inputs + outputs, 0)
    const [blocks, logits] = i === 0 ? [parts.length - 2, 3 * base.vocabulary] : [parts.length, 0]
    const width = parts.at(-1)!.input.shape.at(-1)!
    const activations =
      4 * passLimits(context, batch).capacity * (units * Math.min(1, 2 / blocks) + waiting * blocks * width + logits)
    const others = activations + 4 * ADAPTER_COPIES * rank * units
    const bytesIn = (format: Format): number => FORMATS.bfloat16 * (all - linear) + FORMATS[format] * linear
    const needs = {
      bfloat16: Math.ceil(Math.max(bytesIn('bfloat16') + others, bytesIn('bfloat16') / WEIGHTS_SHARE)),
      nf4: Math.ceil(bytesIn('nf4') + others),
    }
    const weights = (['bfloat16', 'nf4'] as const).find(format => needs[format] <= memory[i]!) ?? null
    return { blocks, memory: memory[i]!, needs, weights }
  })
}
