import type { Shard } from '../../core/layout.ts'
import { addScaled } from '../../core/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { ClippingRadius } from '../aggregation/clipping-radius.ts'
import type { StalenessPolicy } from '../aggregation/staleness.ts'
import type { AveragerComponents, ExchangeOutcome } from '../averager.ts'
import { boundsLength } from '../compression/codec.ts'
import { int8 } from '../compression/int8.ts'
import { ExchangeRefused, failureOf } from '../failure.ts'
import { correctReceived } from '../pairing/correct-received.ts'
import { type Fragment, MAX_FRAGMENT_VALUES } from './fragment-message.ts'

export interface MixingSettings {
  weight: number
  aggregation: 'clipping' | 'mean'
  policy: StalenessPolicy
  /** Whether all peers cut a shard at the same places. Each fragment then has its own radius, as tensors differ in scale. */
  isAligned?: boolean
}

export interface Arrived {
  from: PeerId
  shard: Shard
  fragment: Fragment
  bytes: number
}

export interface Mixed {
  arrived: Arrived
  outcome: ExchangeOutcome
  report: { weight: number; staleness: number; distance: number }
}

type MixerComponents = Pick<AveragerComponents, 'parameters' | 'clock'>

interface Vectors {
  own: Float32Array<SharedArrayBuffer>
  /** Half of the way from the sender's values to `own`. */
  half: Float32Array<SharedArrayBuffer>
}

interface Mix extends Mixed, Vectors {
  /** Of the fragment in the parameters. */
  offset: number
}

/**
 * Moves a peer toward fragments. All that have arrived are applied at the end of the same step: one for each step would let them grow
 * old in the queue, and old values undo what the peer has learned since.
 */
export class FragmentMixer {
  readonly #components: MixerComponents
  readonly #settings: MixingSettings
  readonly #radii = new Map<number, ClippingRadius>()
  /** Values of the longest fragment: others may publish longer ones than this peer does. */
  readonly #most: number
  readonly #bounds: Float32Array
  /** For each fragment of the largest batch so far. */
  readonly #vectors: Vectors[] = []

  /** @param longest values of the longest fragment that may arrive */
  constructor(components: MixerComponents, settings: MixingSettings, longest: number) {
    this.#components = components
    this.#settings = settings
    this.#most = Math.min(MAX_FRAGMENT_VALUES, longest)
    this.#bounds = components.parameters.allocate(boundsLength(this.#most))
  }

  /** Has the result of mixing them one after the other, without those that a later one of their sender overlaps. Never throws. One call at a time. */
  async mix(batch: readonly Arrived[]): Promise<readonly Mixed[]> {
    const mixes = batch.map((arrived, i) => this.#begin(arrived, i))
    // Else a sender that floods would move the same values by several clipping radii in one step.
    for (const [i, mix] of mixes.entries()) {
      if (mixes.slice(i + 1).some(later => later.arrived.from === mix.arrived.from && overlap(mix, later)))
        mix.outcome = 'too-stale'
    }
    await Promise.all(mixes.map(mix => attempt(mix, () => this.#read(mix))))
    for (const [i, mix] of mixes.entries()) await attempt(mix, () => this.#weigh(mix, mixes.slice(0, i)))
    const { parameters } = this.#components
    await Promise.all(mixes.map(mix => attempt(mix, () => parameters.apply(mix.offset, mix.half, scaleOf(mix)))))
    return mixes
  }

  #begin(arrived: Arrived, index: number): Mix {
    const { parameters } = this.#components
    const { start, length } = arrived.fragment
    this.#vectors[index] ??= { own: parameters.allocate(this.#most), half: parameters.allocate(this.#most) }
    const { own, half } = this.#vectors[index]
    return {
      arrived,
      outcome: 'ok',
      report: { weight: 0, staleness: 0, distance: 0 },
      offset: arrived.shard.offset + start,
      own: own.subarray(0, length),
      half: half.subarray(0, length),
    }
  }

  #radiusOf({ arrived, offset }: Mix): ClippingRadius {
    const place = this.#settings.isAligned ? offset : arrived.shard.offset
    const radius = this.#radii.get(place) ?? new ClippingRadius()
    this.#radii.set(place, radius)
    return radius
  }

  async #read({ arrived, offset, own, report }: Mix): Promise<void> {
    const { step } = await this.#components.parameters.snapshot(offset, own)
    report.staleness = Math.max(0, step - arrived.fragment.step)
  }

  async #weigh(mix: Mix, earlier: readonly Mix[]): Promise<void> {
    const { arrived, own, half, report } = mix
    const { weight, aggregation, policy } = this.#settings
    const decoder = int8.decoder(half, this.#bounds)
    decoder.write(arrived.fragment.encoded)
    decoder.end()
    const share = policy(report.staleness)
    if (share === undefined) throw new ExchangeRefused('too-stale')
    for (const other of earlier) if (other.outcome === 'ok') anticipate(mix, other)
    const { distance, size } = await correctReceived(arrived.from, half, own, this.#bounds, this.#components.clock)
    const radius = aggregation === 'clipping' ? this.#radiusOf(mix) : undefined
    report.distance = distance
    report.weight = weight * share * (radius?.weigh(arrived.from, distance, { values: own, size }) ?? 1)
  }
}

const scaleOf = ({ report }: Mix): number => -2 * report.weight

/** Adds to a snapshot what an earlier fragment will change. Else several for the same values would together move beyond their senders. */
function anticipate(mix: Mix, earlier: Mix): void {
  const shared = overlap(mix, earlier)
  if (!shared) return
  const { start, end } = shared
  const own = mix.own.subarray(start - mix.offset, end - mix.offset)
  addScaled(own, earlier.half.subarray(start - earlier.offset), scaleOf(earlier))
}

/** The parameters that belong to both, if there are any. */
function overlap(a: Mix, b: Mix): { start: number; end: number } | undefined {
  const start = Math.max(a.offset, b.offset)
  const end = Math.min(a.offset + a.own.length, b.offset + b.own.length)
  return start < end ? { start, end } : undefined
}

/** Runs the next part of a mix that has not failed. */
async function attempt(mix: Mix, task: () => Promise<unknown>): Promise<void> {
  if (mix.outcome !== 'ok') return
  try {
    await task()
  } catch (error) {
    mix.outcome = failureOf(error)
  }
}
