import { cutStages } from '../../compute/models/stages.ts'
import { type TransformerInit, transformer } from '../../compute/models/transformer.ts'
import type { Division } from '../../core/model/shard-layout.ts'
import type { StageTimes } from './simulate-pipeline.ts'
import type { PartTimes } from './time-parts.ts'

/** Returns the milliseconds that this machine computes for a micro-batch in the whole model. */
export function wholeWork({ layers }: TransformerInit, { embedding, block, head }: PartTimes): number {
  return embedding.forward + embedding.backward + layers * (block.forward + block.backward) + head
}

/** Returns the milliseconds for a micro-batch in a stage with so many parts. The first has the embedding and head. */
export function stageWork(parts: number, isFirst: boolean, { embedding, block, head }: PartTimes): StageTimes {
  const time = (pass: 'forward' | 'backward') =>
    isFirst ? embedding[pass] + (parts - 1) * block[pass] : parts * block[pass]
  return { forward: time('forward'), backward: time('backward'), ...(isFirst && { head }) }
}

/** Returns the milliseconds for a micro-batch in one of `count` slices. The first also has the embedding and head. */
export function sliceWork(count: number, isFirst: boolean, { layers }: TransformerInit, times: PartTimes): number {
  const { embedding, block, head } = times
  const own = isFirst ? embedding.forward + embedding.backward + head : 0
  return (layers * (block.forward + block.backward)) / count + own
}

/**
 * Returns how fast a peer is, where this machine is 1.
 * @param part the stage or slice that the peer computes at `tokensPerSecond`. @default the whole model
 */
export function relativeSpeed(
  tokensPerSecond: number,
  model: TransformerInit,
  times: PartTimes,
  part?: Division & { index: number },
): number {
  const own =
    (1000 * times.sequences * model.context) / (part ? shardWork(part, model, times) : wholeWork(model, times))
  return tokensPerSecond / own
}

function shardWork(
  { kind, count, index }: Division & { index: number },
  model: TransformerInit,
  times: PartTimes,
): number {
  if (kind === 'slice') return sliceWork(count, index === 0, model, times)
  const {
    forward,
    backward,
    head = 0,
  } = stageWork(cutStages(transformer(model), count)[index]!.row.length, index === 0, times)
  return forward + backward + head
}
