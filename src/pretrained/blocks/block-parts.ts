import type { BlockSessionInit } from '../../compute/decoder/block-session.ts'
import type { BlocksPart, OpenDecoder } from '../../compute/decoder/worker-protocol.ts'
import type { AdapterChanges } from '../../compute/models/adapter-changes.ts'
import type { ModelMemory } from '../../compute/models/model-memory.ts'
import type { TensorSpec } from '../../core/layout.ts'
import type { BlockRange } from '../../core/lent-blocks.ts'
import { loadModel } from '../load-model.ts'
import type { DivisibleModel } from './divisible-model.ts'
import { PART, parametersOf } from './needed-memory.ts'

/** What is needed of a model to read it part by part. */
export interface ReadModel extends Pick<DivisibleModel, 'described' | 'network'> {
  /** LoRA that stays beside the weights. @default none */
  lora?: AdapterChanges | undefined
}

interface OpenPart {
  open: OpenDecoder
}

export type PartsInit = Pick<BlockSessionInit, 'weights' | 'threads' | 'sequences' | 'context'>

/** Reads some blocks of a model part by part, each when the one before has become integers. @param spare memory for their floats */
export async function* blockParts(
  model: ReadModel,
  range: BlockRange,
  init: PartsInit,
  spare?: SharedArrayBuffer,
): AsyncGenerator<BlocksPart> {
  const { described, network } = model
  let buffer = spare
  for (const { first, count } of cut(model, range)) {
    const { memory } = await loadModel(described, tensor => isIn({ first, count }, tensor), buffer)
    buffer = spareOf(memory, init)
    const own = { ...network, blocks: network.blocks.slice(first, first + count) }
    const lora = new Map(
      [...(model.lora ?? [])].filter(([name]) => memory.layout.tensors.some(each => each.name === name)),
    )
    const adapterRank = Math.max(0, ...lora.values().map(({ rank }) => rank))
    yield { blocks: { ...init, network: own, memory, result: 'states', lora, adapterRank } }
  }
}

/** Quantizing copies a part, so the next one can have its memory. New memory would cost page faults and a garbage collection. */
export const spareOf = ({ parameters }: ModelMemory, { weights }: PartsInit): SharedArrayBuffer | undefined =>
  weights === 'float32' ? undefined : parameters.buffer

/** Embedding, last norm and head. */
export async function decoderPart({ described, network }: ReadModel, init: PartsInit): Promise<OpenPart> {
  const { memory } = await loadModel(described, ({ part }) => !part.startsWith('blocks-'))
  const symbols = described.tokenizer.vocabulary
  return { open: { decoder: { ...init, network: { ...network, blocks: [] }, memory }, symbols } }
}

/** Blocks side by side whose parameters are in transit together. */
function cut({ network }: ReadModel, { first, count }: BlockRange): BlockRange[] {
  const each = Math.max(1, Math.floor((PART * network.blocks.length) / parametersOf(network.blocks)))
  return Array.from({ length: Math.ceil(count / each) }, (_, i) => ({
    first: first + i * each,
    count: Math.min(each, count - i * each),
  }))
}

/** Whether a tensor belongs to some blocks. */
export function isIn({ first, count }: BlockRange, { part }: Pick<TensorSpec, 'part'>): boolean {
  const [, number] = /^blocks-(\d+)$/.exec(part) ?? []
  return number !== undefined && Number(number) >= first && Number(number) < first + count
}
