import { concatBytes } from '@noble/hashes/utils.js'
import type { Clock } from '../../core/clock.ts'
import { withDeadline } from '../../core/deadline.ts'
import { MurmurError } from '../../core/errors.ts'
import { float32 } from '../compression/float32.ts'
import type { WireFormat } from '../compression/wire-format.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import { bits } from './bits.ts'
import { SHARE_BYTES } from './secret-sharing.ts'
import { DEAL_BYTES, SecureMember, thresholdOf, unmask } from './secure-member.ts'

/**
 * Milliseconds that a member may be late, less than until it counts as lost, which would end the round; and values a millisecond that its
 * link must carry.
 */
const PATIENCE = { ms: 3000, values: 32 }

/** Milliseconds for the last members, when enough others have revealed their shares. */
const MOMENT_MS = 2000

const exact: WireFormat = { name: 'float32', encoding: float32 }

/**
 * The mean of a group, in which nobody sees the values of another member. All deal shares of their secrets; then one member, another in
 * each round, adds up what the others say of their values, asks for the shares that unmask the sum, and sends everybody the mean. Those that
 * drop out after the dealing are left out, or counted if their values have come. A member sends its values once and gets the mean once.
 */
export async function secureMean(
  group: PeerGroup,
  values: Float32Array,
  components: SecureRoundComponents,
): Promise<void> {
  const { subject, onReveal } = components
  const send: PeerGroup['send'] = (to, part, ...rest) => group.send(to, `${subject}-${part}`, ...rest)
  const receive: PeerGroup['receive'] = (from, part, ...rest) => group.receive(from, `${subject}-${part}`, ...rest)
  await new SecureRound({ ...group, send, receive }, components).run(values, onReveal)
}

interface SecureRoundComponents {
  clock: Clock
  /** As long as the values. */
  masked: Float32Array
  received: Float32Array
  /** Tells the sums of one round apart. */
  subject: string
  /** Called before the sum can be known. From then on the values must enter no other sum, even if this one fails. */
  onReveal(): void
}

class SecureRound {
  readonly #group: PeerGroup
  readonly #c: SecureRoundComponents
  readonly #rank: number
  readonly #member: SecureMember
  readonly #patience: number

  constructor(group: PeerGroup, components: SecureRoundComponents) {
    const { members, self } = group
    this.#group = group
    this.#c = components
    this.#rank = members.indexOf(self)
    this.#member = new SecureMember(this.#rank, members.length)
    this.#patience = PATIENCE.ms + components.masked.length / PATIENCE.values
  }

  async run(values: Float32Array, onReveal: () => void): Promise<void> {
    const { members, round } = this.#group
    await this.#deal()
    this.#member.mask(values, wordsOf(this.#c.masked))
    const coordinator = round % members.length
    if (coordinator === this.#rank) await this.#coordinate(values, onReveal)
    else await this.#follow(members[coordinator]!, values, onReveal)
  }

  /** Who drops out here ends the round: nothing was said about any values, and the others begin another one. */
  async #deal(): Promise<void> {
    const { members, send, receive, all } = this.#group
    const deals = this.#member.deal()
    const theirs = members.map(() => new Float32Array(DEAL_BYTES / 4))
    const others = [...members.entries()].filter(([rank]) => rank !== this.#rank)
    await all(
      others.flatMap(([rank, peer]) => [
        send(peer, 'deal', floatsOf(deals[rank]!), bits),
        receive(peer, 'deal', theirs[rank]!, bits),
      ]),
    )
    for (const [rank] of others) this.#member.take(rank, new Uint8Array(theirs[rank]!.buffer))
  }

  async #follow(coordinator: string, values: Float32Array, onReveal: () => void): Promise<void> {
    const { members, send, receive } = this.#group
    await send(coordinator, 'masked', this.#c.masked, bits)
    const flags = new Float32Array(members.length)
    await receive(coordinator, 'present', flags, exact)
    const present = Array.from(flags, flag => flag === 1)
    if (!present[this.#rank]) throw timedOut('This peer was too late for a secure average')
    const shares = this.#member.reveal(present)
    onReveal()
    await send(coordinator, 'shares', floatsOf(concatBytes(...shares)), bits)
    await receive(coordinator, 'mean', values, exact)
  }

  async #coordinate(values: Float32Array, onReveal: () => void): Promise<void> {
    const { members, send, receive } = this.#group
    const sum = wordsOf(this.#c.masked)
    const present = members.map((_, rank) => rank === this.#rank)
    for (const rank of members.keys()) {
      if (rank === this.#rank || !(await this.#hears(rank, 'masked', this.#c.received))) continue
      const words = wordsOf(this.#c.received)
      for (let i = 0; i < sum.length; i++) sum[i] = sum[i]! + words[i]!
      present[rank] = true
    }
    const revealed = new Map([[this.#rank, this.#member.reveal(present)]])
    onReveal()
    const flags = Float32Array.from(present, Number)
    await this.#withMost(
      async (rank, until) => {
        await send(members[rank]!, 'present', flags, exact, [], until)
        if (!present[rank]) return
        const shares = new Float32Array((members.length * SHARE_BYTES) / 4)
        await receive(members[rank]!, 'shares', shares, bits, until)
        revealed.set(rank, partsOf(new Uint8Array(shares.buffer), SHARE_BYTES))
      },
      () => revealed.size >= thresholdOf(members.length),
    )
    unmask(sum, { present, publicKeys: this.#member.publicKeys }, revealed, values)
    const alive = [...revealed.keys()].filter(rank => rank !== this.#rank)
    await Promise.all(alive.map(rank => this.#inTime(until => send(members[rank]!, 'mean', values, exact, [], until))))
  }

  /** Whether a member's message came in time. */
  async #hears(rank: number, part: string, into: Float32Array): Promise<boolean> {
    const { members, receive } = this.#group
    return await this.#inTime(until => receive(members[rank]!, part, into, bits, until))
  }

  /** Does something with all others at once, and waits only a moment for the last ones when that is enough. */
  async #withMost(task: (rank: number, until: AbortSignal) => Promise<void>, isEnough: () => boolean): Promise<void> {
    const { members } = this.#group
    const enough = new AbortController()
    const others = [...members.keys()].filter(rank => rank !== this.#rank)
    await Promise.all(
      others.map(async rank => {
        await this.#inTime(until => task(rank, until), enough.signal)
        if (isEnough()) void this.#c.clock.sleep(MOMENT_MS).then(() => enough.abort())
      }),
    )
  }

  async #inTime(task: (until: AbortSignal) => Promise<unknown>, signal?: AbortSignal): Promise<boolean> {
    return await withDeadline(this.#c.clock, this.#patience, 'a member of a secure sum', signal, task).then(
      () => true,
      () => false,
    )
  }
}

function timedOut(message: string): MurmurError {
  return new MurmurError({ code: 'TIMED_OUT', message })
}

/** The same memory as whole numbers, of which no float may be made on the way. */
const wordsOf = ({ buffer, byteOffset, length }: Float32Array): Uint32Array =>
  new Uint32Array(buffer, byteOffset, length)

const floatsOf = (bytes: Uint8Array): Float32Array => new Float32Array(new Uint8Array(bytes).buffer)

const partsOf = (bytes: Uint8Array, size: number): Uint8Array[] =>
  Array.from({ length: bytes.length / size }, (_, i) => bytes.subarray(i * size, (i + 1) * size))
