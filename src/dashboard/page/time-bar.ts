import { byId, element, iconAddress, SVG, setAttributes, setText } from '../../browser/element.ts'
import { clock, duration, stopwatch } from '../../browser/format.ts'
import type { Curves } from '../api/curves.ts'
import { type PageState, phaseOf, type Store, speedOf, wantedMoment } from './page-state.ts'
import { known } from './questions.ts'
import { speeds } from './replay-speed.ts'

const STEPS = 2000
/** Arrow keys go this share of the whole. */
const KEY_STEP = 1 / 100

/** Creates the bar with which one travels in time. It shows the wanted moment, so it never lags behind the pointer. */
export function timeBar(store: Store): (state: PageState) => void {
  const play = byId('play', HTMLButtonElement)
  const scrubber = byId('scrubber', HTMLInputElement)
  const elapsed = byId('elapsed', HTMLElement)
  const speed = byId('speed', HTMLSelectElement)
  const live = byId('live', HTMLButtonElement)
  const hill = byId('activity', SVGElement).appendChild(document.createElementNS(SVG, 'polygon'))
  scrubber.max = String(STEPS)
  scrubber.value = scrubber.max

  play.addEventListener('click', () => (phaseOf(store.state) === 'paused' ? startPlaying(store) : pause(store)))
  speed.addEventListener('change', () => store.go({ speed: Number(speed.value) }))
  live.addEventListener('click', () => store.go({ at: undefined }, { playing: false }))
  listenToScrubber(scrubber, store)

  return state => {
    const phase = phaseOf(state)
    const { run, time } = state.model
    const hasMoments = run !== undefined && run.from !== null && time !== undefined
    scrubber.disabled = play.disabled = speed.disabled = !hasMoments || state.connection === 'closed'
    byId('play-icon', SVGElement).setAttribute('href', iconAddress(phase === 'paused' ? 'play' : 'pause'))
    setAttributes(play, { 'aria-label': phase === 'paused' ? 'Play' : 'Pause' })
    live.hidden = run?.mode !== 'live'
    setAttributes(live, { 'aria-pressed': String(phase === 'following' && state.connection === 'open') })
    // The end comes as fast as it comes.
    elapsed.hidden = speed.hidden = phase === 'following'
    setAttributes(hill, { points: hillOf(known(state, 'curves')) })
    if (!hasMoments) return
    const { from, to, at } = spanOf(state)
    scrubber.value = String(to > from ? ((at - from) / (to - from)) * STEPS : STEPS)
    scrubber.style.setProperty('--played', String(Number(scrubber.value) / STEPS))
    setAttributes(scrubber, { 'aria-valuetext': `${clock(at)}, ${duration(at - from)} after the beginning` })
    setText(byId('clock', HTMLOutputElement), clock(at))
    setText(elapsed, `${stopwatch(at - from)} of ${stopwatch(to - from)}`)
    const offered = [...new Set([...speeds(from, to), speedOf(state)])]
    if (Array.from(speed.options, ({ value }) => value).join() !== offered.join())
      speed.replaceChildren(...offered.map(each => element('option', { value: each }, speedWords(each))))
    speed.value = String(speedOf(state))
  }
}

/** Returns the run's first and last moment, and the wanted one between them. */
function spanOf(state: PageState): { from: number; to: number; at: number } {
  const { run, time = 0 } = state.model
  const from = run?.from ?? 0
  const to = Math.max(run?.to ?? from, time)
  return { from, to, at: Math.min(wantedMoment(state) ?? to, to) }
}

function seek(store: Store, at: number): void {
  const { from, to } = spanOf(store.state)
  store.go({ at: Math.ceil(Math.min(to, Math.max(from, at))) }, { playing: false })
}

function pause(store: Store): void {
  seek(store, spanOf(store.state).at)
}

/** Plays on from the wanted moment. At the end, a live run is followed, and one that is over plays from its beginning. */
function startPlaying(store: Store): void {
  const { from, to, at } = spanOf(store.state)
  if (at < to - 1) store.update({ playing: true })
  else if (store.state.model.run?.mode === 'live') store.go({ at: undefined })
  else store.go({ at: Math.ceil(from) }, { playing: true })
}

function listenToScrubber(scrubber: HTMLInputElement, store: Store): void {
  scrubber.addEventListener('input', () => {
    const { from, to } = spanOf(store.state)
    seek(store, from + (Number(scrubber.value) / STEPS) * (to - from))
  })
  // A replay stands still while the thumb is held.
  scrubber.addEventListener('pointerdown', () => {
    if (!store.state.playing) return
    pause(store)
    const held = new AbortController()
    const release = () => {
      held.abort()
      startPlaying(store)
    }
    for (const name of ['pointerup', 'pointercancel']) window.addEventListener(name, release, { signal: held.signal })
  })
  scrubber.addEventListener('keydown', event => {
    const steps = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1, PageDown: -10, PageUp: 10 }[event.key]
    if (steps === undefined) return
    event.preventDefault()
    const { from, to, at } = spanOf(store.state)
    seek(store, at + steps * KEY_STEP * (to - from))
  })
}

function speedWords(speed: number): string {
  return speed < 1 ? `1/${1 / speed}×` : `${speed}×`
}

/** Returns the corners of the shape behind the scrubber, which shows how many peers there were. */
function hillOf(curves: Curves | undefined): string {
  if (!curves) return ''
  const { times, swarm } = curves
  const most = Math.max(1, ...swarm.peers.map(peers => peers ?? 0))
  const [from = 0, to = 0] = [times[0], times.at(-1)]
  const tops = times.map((time, i) => {
    const x = (512 * (time - from)) / Math.max(1, to - from)
    return `${x.toFixed(1)},${(100 - (90 * (swarm.peers[i] ?? 0)) / most).toFixed(1)}`
  })
  return ['0,100', ...tops, '512,100'].join(' ')
}
