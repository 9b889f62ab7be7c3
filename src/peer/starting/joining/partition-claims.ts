import * as z from 'zod'
import { remember } from '../../../core/math/remember.ts'
import { declareProtocol } from '../../../core/mesh/protocols.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { MAX_STATUS_ADDRESSES } from '../../../network/membership/status.ts'
import { answer, askOn, inTime, request } from '../../../network/request.ts'
import { MAX_MESSAGE_BYTES, type PeerId, type Transport } from '../../../network/transport.ts'

const MAX_CLAIMS = 128

const claimSchema = z.object({
  /** The claimed partition. Null for a peer that reads no data, such as a later pipeline stage. */
  partition: z.int().min(0).nullable(),
  settled: z.boolean(),
  /** A number that rises with every change, since a request can overtake an earlier answer. */
  revision: z.number(),
  addresses: z.array(z.string().max(256)).max(MAX_STATUS_ADDRESSES),
})

export type Claim = z.infer<typeof claimSchema>

const askSchema = z.object({ run: z.string().max(128), claim: claimSchema })
const answerSchema = z.object({
  claim: claimSchema,
  referrals: z.array(z.tuple([z.string().max(128), claimSchema])).max(MAX_CLAIMS),
})

/** The protocol in which two peers swap claims, and the responder adds the others that it knows. */
const PROTOCOL = declareProtocol({
  id: '/murmuration/partitions/1.0.0',
  schemas: { question: askSchema, answer: answerSchema },
  deadlineMs: 5000,
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

/** Tracks which data partition this peer and the others that it has heard of train on, or intend to. */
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
    await answer({ transport: this.#transport, clock: this.#clock }, PROTOCOL, ({ run, claim }, peer) => {
      if (run !== this.#run) return undefined
      this.#note(peer, claim)
      return this.#answer()
    })
  }

  /** Swaps claims with a peer. Never rejects. @returns whether it answered */
  async swap(peer: PeerId, signal: AbortSignal): Promise<boolean> {
    const transport = this.#transport
    const response = await inTime(this.#clock, PROTOCOL, peer, signal, async inner => {
      if (!transport.connected().includes(peer)) await transport.learn(peer, this.others.get(peer)?.addresses ?? [])
      return await request(transport.open(peer, PROTOCOL.id, inner), channel =>
        askOn(channel, PROTOCOL, { run: this.#run, claim: this.#stated() }, inner),
      )
    }).catch(() => undefined) // a bootstrap node, an observer, or gone
    if (!response) return false
    this.#note(peer, response.claim)
    for (const [other, claim] of response.referrals) {
      // Hearsay never displaces what a peer said itself.
      const isNew = other !== transport.id && !this.others.has(other)
      if (isNew && this.others.size < MAX_CLAIMS) this.#note(other, { ...claim, revision: 0 })
    }
    return true
  }

  /** Returns the claims of connected peers, newest first. A claim needs no expiry: it ends with the connection. */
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
    const response = { claim: this.#stated(), referrals: this.live() }
    while (new TextEncoder().encode(JSON.stringify(response)).length > MAX_MESSAGE_BYTES) response.referrals.pop()
    return response
  }
}
