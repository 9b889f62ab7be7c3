import type { Network } from '../../compute/decoder/network.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import type { BlockRange } from '../../core/model/lent-blocks.ts'
import { neededMemory, withoutLent } from '../../pretrained/blocks/needed-memory.ts'
import type { PlanInit, PlannedPeer } from './plan-forms.ts'
import type { WritingTimes } from './time-writing.ts'

export interface WritingPlanInit extends Pick<PlanInit, 'links'> {
  network: Network
  weights: WeightFormat
  times: WritingTimes
  /** The peer that generates, and the one that lends layers to it. */
  peers: readonly [PlannedPeer, PlannedPeer]
}

/** A way to generate text with a model, and what is expected of it. */
interface WritingForm {
  /** `whole`, or `layers: 15-29` for those that the second peer lends. */
  form: string
  /** The bytes that each peer needs, without the KV cache. */
  memory: readonly number[]
  fits: boolean
  msPerToken: number
  /** The bytes that travel for each token, in both directions together. */
  bytesPerToken: number
}

export interface WritingPlan {
  forms: readonly WritingForm[]
  /** The `form` that suits best: the whole model wherever it fits. Null if none fits. */
  chosen: string | null
}

/** The bytes of the messages around the hidden states of a token. */
const FRAMING = 100

/** Compares generating text on one peer with generating on two, of which one lends layers, for `murmur plan`. */
export function planWriting(init: WritingPlanInit): WritingPlan {
  const forms = [whole(init), split(init)]
  return { forms, chosen: forms.find(({ fits }) => fits)?.form ?? null }
}

function whole({ network, weights, times, peers: [own] }: WritingPlanInit): WritingForm {
  const { blocks } = network
  const memory = [neededMemory(network, weights, { blocks, hasEnds: true })]
  const msPerToken = (blocks.length * times.block + times.ends) / own.speed
  return { form: 'whole', memory, fits: memory[0]! <= own.memory, msPerToken, bytesPerToken: 0 }
}

/** Plans the form with two peers, in which the second computes the last layers. */
function split(init: WritingPlanInit): WritingForm {
  const { network, times, peers, links } = init
  const { blocks, width } = network
  const range = rangeToLend(init)
  const memory = memoryWith(init, range)
  const [own, other] = peers
  const computing = ((blocks.length - range.count) * times.block + times.ends) / own.speed
  const bytesPerToken = 2 * (Float32Array.BYTES_PER_ELEMENT * width + FRAMING)
  const travelling = 2 * links.latency + bytesPerToken / (125 * links.bandwidth)
  return {
    form: `layers: ${range.first}-${blocks.length - 1}`,
    memory,
    fits: isEnough(memory, peers),
    msPerToken: computing + (range.count * times.block) / other.speed + travelling,
    bytesPerToken,
  }
}

/**
 * Returns the fewest last layers to lend so that both peers have enough memory. If the model needs no lender, it
 * returns half of them, and if two peers are not enough, those with which the larger need is least.
 */
function rangeToLend(init: WritingPlanInit): BlockRange {
  const { network, peers } = init
  const all = network.blocks.length
  const last = (count: number): BlockRange => ({ first: all - count, count })
  if (whole(init).fits) return last(Math.floor(all / 2))
  const ranges = Array.from({ length: all - 1 }, (_, i) => last(i + 1))
  const most = (range: BlockRange) => Math.max(...memoryWith(init, range))
  const least = Math.min(...ranges.map(most))
  return ranges.find(range => isEnough(memoryWith(init, range), peers)) ?? ranges.find(range => most(range) === least)!
}

const isEnough = (memory: readonly number[], peers: WritingPlanInit['peers']): boolean =>
  memory.every((bytes, i) => bytes <= peers[i]!.memory)

/** Returns the bytes needed by the peer that generates, and by the one that lends. */
function memoryWith({ network, weights }: WritingPlanInit, range: BlockRange): number[] {
  const lent = network.blocks.slice(range.first, range.first + range.count)
  return [
    neededMemory(network, weights, { blocks: withoutLent(network, range), hasEnds: true }),
    neededMemory(network, weights, { blocks: lent, hasEnds: false }),
  ]
}
