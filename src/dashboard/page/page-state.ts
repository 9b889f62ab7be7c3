import type { AlertHistory } from '../api/alert.ts'
import type { Curves } from '../api/curves.ts'
import type { FeedPage } from '../api/feed.ts'
import type { PeerDetail } from '../api/peer-detail.ts'
import type { RunInfo } from '../api/run.ts'
import type { SwarmState } from '../api/state.ts'
import type { LinkState } from './link-state.ts'
import { usualSpeed } from './replay-speed.ts'
import { emptyModel, type SwarmModel } from './swarm-model.ts'

/**
 * All that the dashboard knows. Panels draw from it and remember nothing about the run, and `loader.ts` fetches what
 * `link` asks for. So the page is a function of its address and the run, whichever way the reader came.
 */
export interface PageState {
  readonly link: LinkState
  /** Whether a replay is moving `link.at` on. */
  readonly playing: boolean
  /** `closed`: the server said that it ends together with its run. */
  readonly connection: 'connecting' | 'open' | 'lost' | 'closed'
  readonly model: SwarmModel
  /** How many deltas have come. A peer's records may be late, so a delta need not move the model's time. */
  readonly deltas: number
  readonly answers: { readonly [Name in keyof Answers]?: Answer<Answers[Name]> }
}

/** What the page asks its server for: see `questions.ts`. */
export interface Answers {
  run: RunInfo
  moment: SwarmState
  curves: Curves
  feed: FeedPage
  alerts: AlertHistory
  peer: PeerDetail
}

/** The outcome of a question, with what was asked, so that it is never taken for the answer to another. */
interface Answer<T> {
  readonly subject: string
  readonly version: string | undefined
  readonly value?: T | undefined
  /** Why the last attempt failed. */
  readonly problem?: string
}

/** Holds the state, and tells its listeners of each change. */
export class Store {
  readonly #listeners: (() => void)[] = []
  #state: PageState

  constructor(link: LinkState) {
    this.#state = { link, playing: false, connection: 'connecting', model: emptyModel, deltas: 0, answers: {} }
  }

  get state(): PageState {
    return this.#state
  }

  update(changes: Partial<PageState>): void {
    this.#state = { ...this.#state, ...changes }
    for (const listener of this.#listeners) listener()
  }

  /** Changes a part of the address, and with it any other part of the state. */
  go(link: Partial<LinkState>, changes: Partial<PageState> = {}): void {
    this.update({ ...changes, link: { ...this.#state.link, ...link } })
  }

  listen(listener: () => void): void {
    this.#listeners.push(listener)
  }
}

/** `following`: the end of a live run. `playing`: from some moment on. `paused`: at one, or at the end of a run that is over. */
export type Phase = 'following' | 'playing' | 'paused'

export function phaseOf({ playing, link, model }: PageState): Phase {
  if (playing) return 'playing'
  return link.at === undefined && model.run?.mode === 'live' ? 'following' : 'paused'
}

/** The moment that the address asks for, or undefined for the end. One before the run stands for its beginning. */
export function wantedMoment({ link: { at }, model: { run } }: PageState): number | undefined {
  return at === undefined ? undefined : Math.max(at, Math.ceil(run?.from ?? 0))
}

export function speedOf({ link, model: { run } }: PageState): number {
  return link.speed ?? usualSpeed(run?.from ?? 0, run?.to ?? 0)
}

export function selectedPeer({ link: { selection } }: PageState): string | undefined {
  return selection?.kind === 'peer' ? selection.id : undefined
}
