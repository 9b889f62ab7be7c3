import type { Exchange } from '../api/exchange.ts'
import type { StreamEvents } from '../api/stream.ts'
import { type Answers, type PageState, phaseOf, type Store, speedOf, wantedMoment } from './page-state.ts'
import { listedQuestions } from './questions.ts'
import { openStream, type StreamHandlers } from './state-stream.ts'
import type { StreamInit } from './stream-address.ts'
import { applyDelta, applyRun, applySnapshot, applyState } from './swarm-model.ts'

/** Takes exchanges that ended just now, and the milliseconds on screen in which they did. */
type Exchanged = (exchanges: readonly Exchange[], spanMs: number) => void

/** Deltas come this often, or less often with many peers. */
const DELTA_MS = { least: 250, most: 1000 }
/** Exchanges of a time without connection that are shown once there is one again, and in how many milliseconds. */
const MISSED = { most: 256, ms: 1000 }

/** Holds the stream open that the state calls for, if any, and stores its messages. */
export function followStream(store: Store, exchanged: Exchanged): void {
  const handlers = handlersOf(store, exchanged)
  let open: { kind: string; close(): void } | undefined
  store.listen(() => {
    const wanted = streamFor(store.state)
    if (wanted?.kind === open?.kind) return
    open?.close()
    open = wanted && { kind: wanted.kind, ...openStream(wanted.init, handlers) }
  })
}

/** Returns the stream that a state needs, if any. An open stream of the same kind serves it. */
function streamFor(state: PageState): { kind: string; init: StreamInit } | undefined {
  const kind = phaseOf(state)
  if (kind === 'playing') return { kind: `${speedOf(state)}`, init: { at: wantedMoment(state), speed: speedOf(state) } }
  if (kind === 'following') return { kind, init: {} }
  // A server that ends with its run is gone before a paused page could ask for the result.
  return state.model.run?.reopen && state.connection !== 'closed' ? { kind, init: { only: 'closing' } } : undefined
}

/** Returns the state after the server's last message. A page that looked at the past goes to the end, since it can get no other moment. */
function afterClosing(state: PageState, { run, curves, last }: StreamEvents['closing']): PageState {
  const model = applyRun(last ? applyState(state.model, last.moment) : state.model, run)
  const link = { ...state.link, at: undefined }
  const ended: PageState = { ...state, model, link, playing: false, connection: 'closed' }
  const given: Partial<Answers> = { run, curves, ...last }
  const answers = listedQuestions(ended).flatMap(([name, { subject, version }]) =>
    given[name] ? [[name, { subject, version, value: given[name] }]] : [],
  )
  return { ...ended, answers: { ...state.answers, ...Object.fromEntries(answers) } }
}

function handlersOf(store: Store, exchanged: Exchanged): StreamHandlers {
  return {
    snapshot({ run, state, missed }, isReplay) {
      const { model, answers } = store.state
      // The model no longer holds the moment that was last asked for.
      const { moment: _, ...others } = answers
      const changes = { model: applySnapshot(model, run, state), answers: others, playing: isReplay }
      // A replay that has caught up with a live run goes over into following it.
      store.go(isReplay ? {} : { at: undefined }, { ...changes, connection: 'open' })
      if (missed.exchanges.length > 0) exchanged(missed.exchanges.slice(-MISSED.most), MISSED.ms)
    },
    delta(delta) {
      const { model, playing, deltas } = store.state
      const ms = (delta.time - (model.time ?? delta.time)) / (playing ? speedOf(store.state) : 1)
      store.go(playing ? { at: Math.round(delta.time) } : {}, { model: applyDelta(model, delta), deltas: deltas + 1 })
      if (delta.exchanges.length > 0) exchanged(delta.exchanges, Math.min(DELTA_MS.most, Math.max(DELTA_MS.least, ms)))
    },
    run: run => store.update({ model: applyRun(store.state.model, run) }),
    end: () => store.go({ at: undefined }, { playing: false }),
    closing: message => store.update(afterClosing(store.state, message)),
    lost: () => store.update({ connection: 'lost' }),
  }
}
