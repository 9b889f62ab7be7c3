import { errorToData, MurmurError } from '../../core/errors.ts'
import type { StateEvent, TelemetryEvent } from '../../core/events/telemetry.ts'
import { systemClock } from '../../core/time/clock.ts'
import { type Invitation, parseInvitation } from '../../run/access/invitation.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { JoinSettings, PageMessage, PeerMessage, PeerState } from '../api/page-protocol.ts'
import type { SharedText } from '../api/shared-text.ts'
import { trafficBytes } from '../network/traffic.ts'
import { Company } from './company.ts'
import { describeRun } from './describe-run.ts'
import { PageRun } from './page-run.ts'
import { PageProgress } from './progress.ts'
import { findRunText, loadRunText } from './run-text.ts'
import { reachSwarm } from './swarm-place.ts'

const PROGRESS_MS = 1000

/** What a peer's own states are to a person. Its page says the others itself. */
const STATES: Partial<Record<StateEvent['state'], PeerState>> = {
  starting: 'preparing',
  connecting: 'preparing',
  fetching: 'fetching',
  training: 'training',
}

/** An explicit reason: the exception that `abort` makes by default says less. */
const REPLACED = new MurmurError({ code: 'CANCELLED', message: 'The page decided otherwise' })

/** Does what a page asks for. Each message but `write` ends what is under way, politely. */
export class Session {
  readonly #post: (message: PeerMessage) => void
  readonly #identity = claimIdentity()
  #invitation: Invitation | undefined
  #text: SharedText | undefined
  #run: PageRun | undefined
  #progress: PageProgress | undefined
  #company: Company | undefined
  #nextReport = 0
  #current = new AbortController()
  #last: Promise<void> = Promise.resolve()

  constructor(post: (message: PeerMessage) => void) {
    this.#post = post
  }

  receive(message: PageMessage): void {
    if (message.type === 'write') void this.#write(message.prompt, message.tokens)
    else this.#next(signal => this.#do(message, signal))
  }

  async #do(message: Exclude<PageMessage, { type: 'write' }>, signal: AbortSignal): Promise<void> {
    switch (message.type) {
      case 'look':
        return await this.#look(message.invitation, signal)
      case 'join':
        return await this.#join(message.settings, signal)
      case 'pause':
        return this.#enter('paused')
      case 'resume':
        return await this.#train(signal)
      case 'leave':
        return await this.#leave()
    }
  }

  #next(task: (signal: AbortSignal) => Promise<void>): void {
    this.#current.abort(REPLACED)
    this.#current = new AbortController()
    const { signal } = this.#current
    this.#last = this.#last.then(async () => {
      if (!signal.aborted) await task(signal).catch(error => this.#fail(error, signal))
    })
  }

  async #look(text: string, signal: AbortSignal): Promise<void> {
    this.#enter('looking')
    await this.#close()
    this.#progress = undefined // The run may be another one by now. The page has stored the tally.
    this.#invitation = parseInvitation(text)
    this.#text = await findRunText(signal)
    await using resources = new AsyncDisposableStack()
    const { specification, tokenizer } = await reachSwarm(this.#invitation, await this.#identity, resources, signal)
    const run = await describeRun(specification, this.#text, tokenizer)
    // Equal settings give an equal run id, but a new directory has its own keys.
    const id = `${runId(specification)} ${this.#invitation.ticket?.runKey.join('.') ?? inviterOf(this.#invitation)}`
    this.#post({ type: 'run', run: { ...run, id, identity: await this.#identity } })
    this.#enter('ready')
  }

  async #join(settings: JoinSettings, signal: AbortSignal): Promise<void> {
    this.#enter('preparing')
    await this.#close()
    const files = settings.files.length > 0 || !this.#text ? settings.files : await loadRunText(this.#text, signal)
    const readTraffic = () => ({ ms: systemClock.now(), bytes: trafficBytes() })
    const progress = new PageProgress(readTraffic, this.#progress?.read().tally ?? settings.earlier)
    this.#progress = progress
    this.#run = new PageRun({
      ...{ invitation: this.#invitation!, identity: await this.#identity, settings, files },
      telemetry: { record: event => this.#onEvent(event, progress) },
      onStatus: (peer, status) => {
        progress.receive(peer, status)
        this.#company?.receive(peer, status)
      },
    })
    await this.#train(signal)
  }

  async #train(signal: AbortSignal): Promise<void> {
    const company = new Company(systemClock, inviterOf(this.#invitation!))
    this.#company = company
    await this.#run?.train(AbortSignal.any([signal, company.deserted])).finally(() => this.#report())
    if (!signal.aborted) this.#post({ type: 'state', state: 'finished', outcome: company.outcome() })
  }

  async #write(prompt: string, tokens: number): Promise<void> {
    const { signal } = this.#current
    // If this sample cannot be written, training goes on without it.
    const text = await this.#run?.write(prompt, tokens, signal).catch(() => undefined)
    if (text !== undefined && !signal.aborted) this.#post({ type: 'written', text: (prompt + text).trimStart() })
  }

  async #leave(): Promise<void> {
    await this.#close()
    this.#enter('left')
  }

  async #close(): Promise<void> {
    const run = this.#run
    this.#run = undefined
    await run?.close()
  }

  async #fail(error: unknown, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return // the page wants something else by now
    await this.#close().catch(() => {}) // the first error says more
    this.#post({ type: 'failed', error: errorToData(error, 'TRAINER_FAILED') })
  }

  #onEvent(event: TelemetryEvent, progress: PageProgress): void {
    progress.record(event)
    this.#company?.record(event)
    const state = event.type === 'state' ? STATES[event.state] : undefined
    if (state) this.#enter(state, (event as StateEvent).detail)
    if (systemClock.now() >= this.#nextReport) this.#report()
  }

  #report(): void {
    this.#nextReport = systemClock.now() + PROGRESS_MS
    if (this.#progress) this.#post({ type: 'progress', progress: this.#progress.read() })
  }

  #enter(state: PeerState, detail?: string): void {
    this.#post({ type: 'state', state, detail })
  }
}

const inviterOf = ({ address }: Invitation): string | undefined => address.split('/p2p/').at(-1)

/**
 * Where this worker's peer keeps its key: the first place that no other open page of this browser has, so that two pages are two
 * peers, and the next visit is the same peer again.
 * @returns undefined where the browser has no locks, as on plain http: then the peer is new each time
 */
async function claimIdentity(): Promise<string | undefined> {
  if (!navigator.locks) return undefined
  for (let i = 0; ; i++) {
    const place = `peer-${i}`
    if (await claim(place)) return place
  }
}

/** Holds the lock until this worker ends. */
function claim(name: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const hold = (lock: Lock | null) => {
      resolve(lock !== null)
      return lock ? new Promise<never>(() => {}) : undefined
    }
    navigator.locks.request(name, { ifAvailable: true }, hold).catch(reject)
  })
}
