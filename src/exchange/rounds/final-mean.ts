import { declareProtocol } from '../../core/mesh/protocols.ts'
import { blend } from '../../core/vectors/vector.ts'
import { plausibleDistance } from '../aggregation/plausible.ts'
import { type AveragerComponents, type ExchangeOutcome, zeroCounters } from '../averager.ts'
import { fingerprint } from './fingerprint.ts'
import type { GroupMean } from './peer-group.ts'
import { ringAllReduce } from './ring-all-reduce.ts'
import { ROUND_PROTOCOL } from './round-message.ts'
import { Rounds } from './rounds.ts'

/**
 * The protocol of the final mean. It is separate from that of a synchronous algorithm's rounds, and has one id for each
 * group of peers.
 */
const FINAL_MEAN_PROTOCOL = declareProtocol({
  id: '/murmuration/final-mean/{group}/1.0.0',
  schemas: ROUND_PROTOCOL.schemas,
  deadlineMs: 'adaptive',
  discloses: 'model',
  audit: 'exchanges',
  inSecureRun: 'allowed',
})

/** The timeout of an averaging round in milliseconds: a fixed time, and a time for each value over a link of 2 Mb/s. */
const TIMEOUT = { start: 30_000, value: 4 / 250 }

/**
 * The most averaging rounds of a final mean. One finds the mean, and the next one that all have it. Others are needed
 * only when peers die meanwhile.
 */
const MOST_ROUNDS = 5

export interface FinalMeanOutcome {
  /** With any outcome but 'ok', this peer's parameters are unchanged. */
  outcome: ExchangeOutcome
  /** The number of peers in the mean, this one included. */
  peers: number
  members: readonly string[]
  /** Root mean square of the change; an upper bound if it took several rounds. */
  distance: number
}

/**
 * Computes the mean of the parameters with which the peers of a run end, exact and the same to the bit for all.
 * Averaging rounds follow each other until one finds that all members have the same parameters. So no peer leaves
 * before the others have the mean, and if one dies meanwhile, the others go on from what they have.
 */
export class FinalMean {
  readonly #rounds: Rounds

  /**
   * @param others the peers that have finished
   * @param group a name for the peers that take the mean of the same values
   */
  constructor(
    components: Pick<AveragerComponents, 'transport' | 'clock' | 'run' | 'telemetry' | 'recheck' | 'reputation'> & {
      others(): readonly string[]
    },
    { group, length }: { group: string; length: number },
  ) {
    const timeout = Math.ceil(TIMEOUT.start + TIMEOUT.value * length)
    this.#rounds = new Rounds(components, {
      protocol: FINAL_MEAN_PROTOCOL.id.replace('{group}', () => group),
      timeout,
      longest: length,
      counters: zeroCounters(),
    })
  }

  async start(): Promise<void> {
    await this.#rounds.start()
  }

  stop(): void {
    this.#rounds.stop()
  }

  /** See `Rounds.drain`. */
  async drain(signal: AbortSignal): Promise<void> {
    await this.#rounds.drain(signal)
  }

  /** Ensures that this peer shares no mean with these peers. Call it before `take`. */
  async exclude(peers: readonly string[], signal: AbortSignal): Promise<void> {
    await this.#rounds.exclude(peers, signal)
  }

  /**
   * Puts the mean in place of `values`, or leaves them as they are. Call it after `start`. It never rejects.
   * @param weight this peer's weight, which all members or none must give
   */
  async take(values: Float32Array, signal: AbortSignal, weight?: number): Promise<FinalMeanOutcome> {
    const ring = ringAllReduce(() => new Float32Array(values.length), 'float32')
    const mean = values.slice()
    let taken: FinalMeanOutcome | undefined
    for (let rounds = 0; rounds < MOST_ROUNDS; rounds++) {
      const round = await this.#round(ring, { values, mean, weight }, signal)
      // A peer that has the mean, but cannot find out whether the others do, has done its share.
      if (round.alike || round.outcome !== 'ok') return taken ?? round
      values.set(mean)
      taken = { ...round, distance: round.distance + (taken?.distance ?? 0) }
    }
    return taken!
  }

  async #round(
    ring: GroupMean,
    { values, mean, weight }: { values: Float32Array; mean: Float32Array; weight: number | undefined },
    signal: AbortSignal,
  ): Promise<FinalMeanOutcome & { alike: boolean }> {
    let [alike, distance] = [false, 0]
    let members: readonly string[] = []
    const outcome = await this.#rounds.runRound(async group => {
      const weights = weight === undefined ? NOTHING : Float32Array.of(weight)
      alike = await ring.mean(group, weights, fingerprint(values))
      mean.set(values)
      if (!alike && weight !== undefined) blend(mean, weight / weights[0]!, mean, 0)
      if (!alike) await ring.mean(group, mean)
      members = group.members
      distance = plausibleDistance('the other peers', mean, values)
      return distance
    }, signal)
    return { outcome, alike, peers: Math.max(1, members.length), members, distance }
  }
}

const NOTHING = new Float32Array(0)
