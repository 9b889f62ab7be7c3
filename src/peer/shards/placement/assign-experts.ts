import * as z from 'zod'
import { MurmurError } from '../../../core/errors.ts'
import { declareProtocol } from '../../../core/mesh/protocols.ts'
import { expertName } from '../../../core/model/shard-layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import type { Status } from '../../../network/membership/status.ts'
import { answer, ask } from '../../../network/request.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'

/**
 * The milliseconds that a joiner has to begin, since it may have a large text to prepare. After that, its expert is
 * free for others.
 */
const JOINING_MS = 15 * 60_000

/** The most peers whose experts, hosted or assigned, are remembered. */
const MOST_REMEMBERED = 1024

/** The most stages or slices that a joiner names. */
const MOST_AMONG = 1024

const askSchema = z.strictObject({
  experts: z.int().min(1),
  /** The stages or slices from which the joiner lets the other peer choose. */
  among: z.array(z.int().min(0)).min(1).max(MOST_AMONG).optional(),
})
const answerSchema = z.strictObject({ expert: z.int().min(0) })

const PROTOCOL = declareProtocol({
  id: '/murmuration/experts/1.0.0',
  schemas: { question: askSchema, answer: answerSchema },
  deadlineMs: 15_000,
  discloses: 'protocol',
  inSecureRun: 'refused',
})

interface ExpertAssignmentsInit {
  /** This peer's id. `own` has the indices of the experts that it hosts. */
  id: PeerId
  own: readonly number[]
  /** The number of experts in the model. */
  experts: number
  /** Returns the name of the shard with an index. Stages and slices are assigned like experts. @default `expertName` */
  nameOf?: (index: number) => string
  /** Milliseconds after which a silent peer counts as lost. */
  timeout: number
}

interface Hosted {
  shards: readonly string[]
  /** When the peer counts as lost, unless another status comes. */
  until: number
}

/**
 * Tells joiners which expert, stage or slice to host: the one that the fewest peers host. Answers before this peer
 * trains, and remembers what it said, so that joiners who come together do not all take the same one.
 */
export class ExpertAssignments {
  readonly #clock: Clock
  readonly #names: readonly string[]
  readonly #timeout: number
  /** The shards that each peer hosts, or has been told to host. */
  readonly #hosted = new Map<PeerId, Hosted>()

  constructor(clock: Clock, { id, own, experts, timeout, nameOf = expertName }: ExpertAssignmentsInit) {
    this.#clock = clock
    this.#names = Array.from({ length: experts }, (_, index) => nameOf(index))
    this.#timeout = timeout
    this.#remember(
      id,
      own.map(index => nameOf(index)),
    )
  }

  async serve(transport: Transport): Promise<void> {
    await answer({ transport, clock: this.#clock }, PROTOCOL, ({ among }, peer) => ({
      expert: this.assign(peer, among),
    }))
  }

  receive(peer: PeerId, { state, shards }: Pick<Status, 'state' | 'shards'>): void {
    this.#remember(peer, state === 'leaving' ? [] : shards, this.#clock.now() + this.#timeout)
  }

  /**
   * Returns the expert that a joiner should host. An earlier answer to the same joiner does not count as a host, so it
   * gets that expert again if nothing has changed.
   * @param among the indices to choose from. @default all
   */
  assign(peer: PeerId, among?: readonly number[]): number {
    this.#hosted.delete(peer)
    const now = this.#clock.now()
    const all = [...this.#hosted.values()].flatMap(({ shards, until }) => (until > now ? shards : []))
    const hosts = this.#names.map((shard, i) =>
      among?.includes(i) === false ? Infinity : all.filter(name => name === shard).length,
    )
    const expert = hosts.indexOf(Math.min(...hosts))
    this.#remember(peer, [this.#names[expert]!], now + JOINING_MS)
    return expert
  }

  #remember(peer: PeerId, shards: readonly string[], until = Infinity): void {
    this.#hosted.set(peer, { shards, until })
    if (this.#hosted.size <= MOST_REMEMBERED) return
    const [, oldest] = this.#hosted.keys() // the first is this peer itself
    this.#hosted.delete(oldest!)
  }
}

/**
 * Asks a peer which expert, stage or slice to host.
 * @param experts the number of experts in the model
 * @param among see `ExpertAssignments.assign`
 * @throws MurmurError `PEER_UNREACHABLE`, `PROTOCOL_MISMATCH`, `MESSAGE_INVALID`, `CHANNEL_BROKEN`, `TIMED_OUT`
 */
export async function askForExpert(
  { transport, clock }: { transport: Transport; clock: Clock },
  peer: PeerId,
  experts: number,
  signal: AbortSignal,
  among?: number[],
): Promise<number> {
  const { expert } = await ask(
    { transport, clock },
    PROTOCOL,
    { peer, question: { experts, ...(among && { among }) } },
    signal,
  )
  if (among?.includes(expert) ?? expert < experts) return expert
  const message = `Expected one of ${experts} experts from peer ${peer}, got number ${expert}`
  throw new MurmurError({ code: 'MESSAGE_INVALID', message, details: { peer } })
}
