import type { Exchange } from '../api/exchange.ts'
import { phaseOf, type Store, speedOf, wantedMoment } from './page-state.ts'
import { openStream, type StreamHandlers } from './state-stream.ts'
import { applyDelta, applyRun, applySnapshot } from './swarm-model.ts'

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
    const { state } = store
    const phase = phaseOf(state)
    const kind = phase === 'playing' ? `${speedOf(state)}` : phase
    if (kind === (open?.kind ?? 'paused')) return
    open?.close()
    const init = phase === 'playing' ? { at: wantedMoment(state), speed: speedOf(state) } : {}
    open = phase === 'paused' ? undefined : { kind, ...openStream(init, handlers) }
  })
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
    closing({ run, curves }) {
      const { model, answers } = store.state
      const last = { subject: '', version: '', value: curves }
      store.update({ model: applyRun(model, run), answers: { ...answers, curves: last }, connection: 'closed' })
    },
    lost: () => store.update({ connection: 'lost' }),
  }
}
