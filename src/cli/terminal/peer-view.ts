import { dataUnit } from '../../core/events/data-unit.ts'
import type { Recorded } from '../../core/events/telemetry.ts'
import { remember } from '../../core/math/remember.ts'
import { HEALTHY, healthOf } from '../../dashboard/view/health.ts'
import type { RecordSink } from '../../run/records/recorder.ts'
import type { PeerSummary } from '../../run/records/summary.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { predictsTokens } from '../../run/specification/sites.ts'
import { printable } from '../../tasks/format.ts'
import { healthLine } from './peer-states.ts'
import { type RenderOptions, renderPeer } from './render-peer.ts'
import { renderMoment, renderPlain } from './render-plain.ts'
import { renderSwarm, renderSwarmLine } from './render-swarm.ts'
import { WatchedSwarm } from './watched-swarm.ts'

export interface PeerViewInit {
  /** Whether to show one peer in detail, or a table of several. */
  shape: 'peer' | 'swarm'
  /** The run's specification, which says how many steps there are to make, and what counts as a problem. */
  specification?: RunSpecification
}

/** Shows recorded events of one or several peers as they arrive. */
export interface PeerView extends RecordSink {
  /** Shows the last state and releases the terminal. Calling it again does nothing. */
  stop(): void
}

/** Where a live view draws: `log-update`'s interface, and the terminal's current size and colours. */
export interface Canvas {
  draw(lines: readonly string[]): void
  /** Ends the drawing, and leaves the last picture on the screen. */
  done(): void
  options(): RenderOptions
}

const FRAME_MS = 100
/** The milliseconds between two pictures while no events come, since a peer may be lost in that time. */
const IDLE_MS = 1000

/** Returns a view for a terminal, which redraws in place at most ten times a second. */
export function liveView(canvas: Canvas, { shape, specification }: PeerViewInit): PeerView & { redraw(): void } {
  const swarm = new WatchedSwarm(specification)
  let changed = false
  let idle = 0
  let memoryPlan: string | undefined
  let stopped = false
  const redraw = () => {
    changed = false
    idle = 0
    const [first] = swarm.summaries()
    if (!first) return
    const options = canvas.options()
    canvas.draw(
      shape === 'swarm'
        ? renderSwarm(swarm.state(), options)
        : renderPeer({ ...first, memoryPlan }, swarm.state(), options),
    )
  }
  const frames = setInterval(() => {
    idle += FRAME_MS
    if (changed || idle >= IDLE_MS) redraw()
  }, FRAME_MS)
  frames.unref()
  return {
    write(event) {
      swarm.add(event)
      if (event.type === 'trainer') memoryPlan = event.memory
      changed = true
    },
    redraw,
    stop() {
      if (stopped) return
      stopped = true
      clearInterval(frames)
      redraw()
      canvas.done()
    },
  }
}

/** Returns a view that prints whole lines, for a log. */
export function plainView(line: (text: string) => void, { shape, specification }: PeerViewInit): PeerView {
  return (shape === 'swarm' ? plainSwarmView : plainPeerView)(line, specification)
}

const PLAIN_EVERY_MS = 5000
const SWARM_EVERY_MS = 15_000
/** The number of verdicts that a log remembers having printed. */
const MOST_VERDICTS = 64

/** Prints one line for all peers every 15 seconds of the events' own time, each warning once, and problems as they come and go. */
function plainSwarmView(line: (text: string) => void, specification: RunSpecification | undefined): PeerView {
  const swarm = new WatchedSwarm(specification)
  const warnings = new Set<string>()
  let shownAt = Number.NEGATIVE_INFINITY
  let isBehind = false
  const show = () => {
    isBehind = false
    line(renderSwarmLine(swarm.state()))
  }
  let level = 'healthy'
  const looks = watchVerdict(swarm, (text, now) => {
    // Only a change of level is printed, because the figures in a problem's sentence change with every check.
    if (now !== level) line(text)
    level = now
  })
  let stopped = false
  return {
    write(event) {
      if (stopped) return
      swarm.add(event)
      if (event.type === 'warning' && !warnings.has(event.message)) {
        warnings.add(event.message)
        line(printable(`${swarm.nameOf(event.by)}  warning: ${event.message}`))
      }
      if (event.type !== 'step') return
      isBehind = true
      if (event.time - shownAt < SWARM_EVERY_MS) return
      shownAt = event.time
      show()
    },
    stop() {
      stopped = true
      clearInterval(looks)
      if (isBehind) show()
    },
  }
}

/** Reports each new verdict on a swarm that is training, until the timer is cleared. */
function watchVerdict(swarm: WatchedSwarm, report: (text: string, level: string) => void): NodeJS.Timeout {
  let verdict = ''
  const judge = () => {
    const { peers, alerts, totals, time } = swarm.state()
    // A log gives each warning its own line, so a verdict would only repeat it without its reason.
    const faults = alerts.filter(({ kind }) => kind !== 'peer-warning')
    const health = healthOf(peers, faults, totals)
    const text = healthLine(health, time)
      .map(span => span.text)
      .join('')
    if (text === verdict || !['healthy', 'warning', 'critical'].includes(health.level)) return
    verdict = text
    report(text, health.level)
  }
  return setInterval(judge, IDLE_MS).unref()
}

/** Prints a line for every notable event, for a new verdict and, while training, every five seconds of the events' own time. */
function plainPeerView(line: (text: string) => void, specification: RunSpecification | undefined): PeerView {
  const swarm = new WatchedSwarm(specification)
  const shown = new Map<string, { time: number; step: number }>()
  const isNews = (event: Recorded) => event.time - (shown.get(event.by)?.time ?? 0) >= PLAIN_EVERY_MS
  const show = (state: PeerSummary) => {
    shown.set(state.peer, { time: state.lastTime, step: state.step })
    line(renderPlain(state, specification ?? {}, dataUnit(specification), swarm.recentLoss(state.peer)))
  }
  const readers = new Set<string>()
  const verdicts = new Map<string, true>([[HEALTHY, true]])
  let wasHealthy = true
  const looks = watchVerdict(swarm, (text, level) => {
    const isHealthy = level === 'healthy'
    const isKnown = verdicts.has(text)
    const hasEnded = swarm.summaries().every(({ result }) => result)
    // Good health is news only after a problem, and a problem that returns needs its remedy only once.
    if (!(isHealthy && wasHealthy && (isKnown || hasEnded))) line(isKnown && !isHealthy ? text.split('. ')[0]! : text)
    remember(verdicts, text, true, MOST_VERDICTS)
    wasHealthy = isHealthy
  })
  let stopped = false
  return {
    write(event) {
      if (stopped) return
      swarm.add(event)
      const state = swarm.summary(event.by)!
      if (event.type === 'state' && event.fraction !== undefined) {
        if (!isNews(event)) return
        shown.set(event.by, { time: event.time, step: state.step })
      }
      // A peer that neither sees another nor expects one back waits for nobody.
      const isAlone = state.membership.live <= 1 && !state.progress?.slowest
      if (event.type === 'state' && event.state === 'lingering' && !event.detail && isAlone) return
      // Peers fetch the model again for each candidate or copy, so only a peer's first transfer is printed.
      if (event.type === 'transfer' && event.content === 'parameters') {
        if (readers.has(event.partner)) return
        readers.add(event.partner)
      }
      const moment = renderMoment(event, peer => swarm.nameOf(peer), specification && predictsTokens(specification))
      if (moment !== undefined) line(moment)
      const isWaiting = event.type === 'progress' && event.slowest !== undefined
      if ((event.type === 'step' || isWaiting) && isNews(event)) show(state)
    },
    stop() {
      if (stopped) return
      stopped = true
      clearInterval(looks)
      for (const state of swarm.summaries()) if (state.step !== (shown.get(state.peer)?.step ?? 0)) show(state)
    },
  }
}

export const silentView: PeerView = { write: () => {}, stop: () => {} }
