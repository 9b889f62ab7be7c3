import * as z from 'zod'
import type { Clock } from '../../../core/clock.ts'
import { withDeadline } from '../../../core/deadline.ts'
import { remember } from '../../../core/remember.ts'
import { MAX_STATUS_ADDRESSES } from '../../../network/membership/status.ts'
import { receiveMessage, sendMessage } from '../../../network/messages.ts'
import { request } from '../../../network/request.ts'
import { MAX_MESSAGE_BYTES, type PeerId, type Transport } from '../../../network/transport.ts'

/** Two peers swap claims, and the responder refers to the others that it knows. Released peers reject a status with a new field. */
const PROTOCOL = '/murmuration/partitions/1.0.0'

const TIMEOUT_MS = 5000
const MAX_CLAIMS = 128

const claimSchema = z.object({
  /** Null for a peer that reads no data, such as a later pipeline stage. */
  partition: z.int().min(0).nullable(),
  settled: z.boolean(),
  /** Rises with every change, since a request can overtake an earlier answer. */
  revision: z.number(),
  addresses: z.array(z.string().max(256)).max(MAX_STATUS_ADDRESSES),
})

export type Claim = z.infer<typeof claimSchema>

const askSchema = z.object({ run: z.string().max(128), claim: claimSchema })
const answerSchema = z.object({
  claim: claimSchema,
  referrals: z.array(z.tuple([z.string().max(128), claimSchema])).max(MAX_CLAIMS),
})

/** Which data partition this peer and the others that it has heard of train on, or intend to. */
export class PartitionClaims {
  readonly others = new Map<PeerId, Claim>()
  readonly #transport: Transport
  readonly #clock: Clock
  readonly #run: string
  #own: Omit<Claim, 'addresses'> = { partition: null, settled: false, revision: 0 }

  constructor({ transport, clock }: { transport: Transport; clock: Clock }, run: string) {
    this.#transport = transport
    this.#clock = clock
    this.#run = run
  }

  claim(partition: number | null, settled: boolean): void {
    this.#own = { partition, settled, revision: Math.max(this.#clock.date(), this.#own.revision + 1) }
  }

  async serve(): Promise<void> {
    await this.#transport.handle(PROTOCOL, (channel, signal) =>
      withDeadline(this.#clock, TIMEOUT_MS, 'answering a partition claim', signal, async inner => {
        const { run, claim } = await receiveMessage(channel, askSchema, inner)
        if (run !== this.#run) return
        this.#note(channel.peer, claim)
        await sendMessage(channel, this.#answer(), inner)
      }),
    )
  }

  /** Swaps claims with a peer. Never rejects. @returns whether it answered */
  async swap(peer: PeerId, signal: AbortSignal): Promise<boolean> {
    const transport = this.#transport
    const answer = await withDeadline(this.#clock, TIMEOUT_MS, 'claiming a partition', signal, async inner => {
      if (!transport.connected().includes(peer)) await transport.learn(peer, this.others.get(peer)?.addresses ?? [])
      return await request(transport.open(peer, PROTOCOL, inner), async channel => {
        await sendMessage(channel, { run: this.#run, claim: this.#stated() }, inner)
        return await receiveMessage(channel, answerSchema, inner)
      })
    }).catch(() => undefined) // a bootstrap node, an observer, an earlier release, or gone
    if (!answer) return false
    this.#note(peer, answer.claim)
    for (const [other, claim] of answer.referrals) {
      // Hearsay never displaces what a peer said itself.
      const isNew = other !== transport.id && !this.others.has(other)
      if (isNew && this.others.size < MAX_CLAIMS) this.#note(other, { ...claim, revision: 0 })
    }
    return true
  }

  /** The claims of connected peers, newest first. A claim needs no expiry: it ends with the connection. */
  live(): [PeerId, Claim][] {
    const connected = new Set(this.#transport.connected())
    return [...this.others].filter(([peer]) => connected.has(peer)).reverse()
  }

  #note(peer: PeerId, claim: Claim): void {
    if (claim.revision >= (this.others.get(peer)?.revision ?? 0)) remember(this.others, peer, claim, MAX_CLAIMS)
  }

  #stated(): Claim {
    return { ...this.#own, addresses: this.#transport.addresses().slice(0, MAX_STATUS_ADDRESSES) }
  }

  #answer(): z.infer<typeof answerSchema> {
    const answer = { claim: this.#stated(), referrals: this.live() }
    while (new TextEncoder().encode(JSON.stringify(answer)).length > MAX_MESSAGE_BYTES) answer.referrals.pop()
    return answer
  }
}
