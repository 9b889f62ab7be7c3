import { discard } from '../../core/debug-log.ts'
import { receiveMessage } from '../../network/messages.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import type { Gaps } from './gaps.ts'
import type { Inbox, SparseState } from './inbox.ts'
import { ask, mergedSchema, receiveUpdate, sendBytes, TAKEN, whileMoving } from './protocol.ts'
import type { SparseComponents } from './shared-sum.ts'
import { logOf } from './update-store.ts'

/** The milliseconds between the two surveys that must both find this site's link slow. */
const CONFIRM_MS = 2000

type ReceiverComponents = SparseComponents & SparseState & { inbox: Inbox; gaps: Gaps }

/**
 * Lets a site whose link holds the others back follow the shared model by one site's merged updates, instead of by all
 * authors' feeds. Its copy of the model is inexact from then on, until it takes the others' at the end of the run.
 */
export class MergedReceiver {
  readonly #c: ReceiverComponents
  #isActive = false

  constructor(components: ReceiverComponents) {
    this.#c = components
  }

  /** Call it when some site finds the path to this one slow. If most do, merged updates begin in the background. */
  consider(signal: AbortSignal): void {
    if (this.#isActive) return
    this.#isActive = true
    // However the stream ends, the authors' feeds take over again.
    void this.#follow(signal)
      .catch(discard('taking merged updates'))
      .finally(() => {
        this.#isActive = this.#c.inbox.takesMerged = false
      })
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { clock, random, sum, inbox, run } = this.#c
    if ((await this.#sources(signal)).length === 0) return
    await clock.sleep(CONFIRM_MS, signal, { ref: false })
    const sources = await this.#sources(signal)
    if (sources.length === 0) return
    // No update may come in between, or the sender would add it again.
    inbox.takesMerged = true
    const { version, own } = sum
    const stream = `${own.session}-${Math.floor(clock.date())}`
    const { base, counts } = version
    const request = { type: 'merged', run, base, counts: { ...counts }, session: own.session, stream } as const
    await ask(this.#c, sources[random.integer(sources.length)]!, request, signal, channel =>
      this.#receive(channel, stream, version, signal),
    )
  }

  /** Returns the sites that find the path to this one slow, if those are most. Of two sites, either may be slow. */
  async #sources(signal: AbortSignal): Promise<PeerId[]> {
    const { gaps, sites, transport } = this.#c
    const survey = await gaps.survey(sites(), signal)
    const held = [...survey].flatMap(([site, { slow }]) => (slow?.includes(transport.id) ? site : []))
    return held.length > Math.max(1, sites().length / 2) ? held : []
  }

  async #receive(channel: Channel, stream: string, version: object, signal: AbortSignal): Promise<never> {
    const { inbox, traffic } = this.#c
    const log = logOf({ author: channel.peer, session: stream })
    const tally = traffic.open('responder', channel)
    const moving = <T>(task: (inner: AbortSignal) => Promise<T>): Promise<T> =>
      whileMoving(this.#c, channel, signal, task)
    try {
      for (let number = 0; ; ) {
        const { counts, hasUpdate } = await moving(inner => receiveMessage(channel, mergedSchema, inner))
        if (hasUpdate) {
          const { body } = await moving(inner => receiveUpdate(this.#c, channel, inner))
          await inbox.takeMerged(body, { counts, version }, signal)
          tally.count({ log, number: number++ })
        }
        await moving(inner => sendBytes(channel, Uint8Array.of(TAKEN), inner))
      }
    } finally {
      tally.end('ok')
    }
  }
}
