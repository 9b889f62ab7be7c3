import type { JoinSettings, PageMessage, PauseReason } from '../api/page-protocol.ts'

/** What speaks against training now, though the person wants it. */
export type Hindrance = Exclude<PauseReason, 'person'>

/** What the peer does, as far as it was told: `away` until it has found the swarm. */
type Stage = 'away' | 'ready' | 'training' | 'paused'

/** Lets the peer train while the person wants it and nothing speaks against it. */
export class Attendance {
  readonly #tell: (message: PageMessage) => void
  readonly #settings: () => JoinSettings
  readonly #accepted = new Set<Hindrance>()
  #hindrances: readonly Hindrance[] = []
  #wanted = false
  #stage: Stage = 'away'

  constructor(tell: (message: PageMessage) => void, settings: () => JoinSettings) {
    this.#tell = tell
    this.#settings = settings
  }

  /** Whether the person pressed the button, and has not paused or left since. */
  get wanted(): boolean {
    return this.#wanted
  }

  /** Why the peer waits though the person wants it to train. */
  get hindrance(): Hindrance | undefined {
    return this.#wanted ? this.#hindrances.find(each => !this.#accepted.has(each)) : undefined
  }

  want(wanted: boolean): void {
    this.#wanted = wanted
    this.#settle()
  }

  /** Records that the person allows training despite a hindrance, until the page is closed. */
  accept(hindrance: Hindrance): void {
    this.#accepted.add(hindrance)
    this.#settle()
  }

  /** Sets the current hindrances, the weightiest first, and pauses or resumes the peer accordingly. */
  face(hindrances: readonly Hindrance[]): void {
    this.#hindrances = hindrances
    this.#settle()
  }

  /** Is called when the peer has found the swarm. */
  arrive(): void {
    this.#stage = 'ready'
    this.#settle()
  }

  /** Is called when the peer has ended, or begins anew. */
  end(): void {
    this.#stage = 'away'
  }

  /** Is called when the person has changed the settings, which apply from the next `join` on. */
  rejoin(): void {
    if (this.#stage === 'away') return
    this.#stage = 'ready'
    this.#settle()
  }

  leave(): void {
    this.#wanted = false
    this.#stage = 'away'
    this.#tell({ type: 'leave' })
  }

  #settle(): void {
    const reason = this.#wanted ? this.hindrance : 'person'
    if (reason !== undefined) {
      if (this.#stage !== 'training') return
      this.#stage = 'paused'
      this.#tell({ type: 'pause', reason })
    } else if (this.#stage === 'ready' || this.#stage === 'paused') {
      this.#tell(this.#stage === 'paused' ? { type: 'resume' } : { type: 'join', settings: this.#settings() })
      this.#stage = 'training'
    }
  }
}
