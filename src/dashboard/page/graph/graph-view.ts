import { setAttributes } from '../../../browser/element.ts'
import type { Covered } from './covered.ts'
import { type Direction, nearestPoint, neighbour } from './nearest.ts'
import { paintLabels } from './paint-labels.ts'
import { paintPulses } from './paint-pulses.ts'
import { type Emphasis, GHOST_MS, paintSwarm, type SwarmPainting } from './paint-swarm.ts'
import { type Palette, readPalette } from './palette.ts'
import { connectionKey, type Picture } from './picture.ts'
import { type PulseKind, Pulses } from './pulses.ts'
import { nodeScale } from './scales.ts'
import { Scene } from './scene.ts'
import { nodeSprites, type Sprites } from './sprites.ts'
import { type Place, placeBeside, sameTarget, type Target, targetAt } from './target.ts'
import { approach, bounds, fitBox, isNear, panBy, type Size, type Viewport, zoomAt } from './viewport.ts'

export interface GraphEvents {
  /** A click or Enter on a peer or a connection; undefined on nothing. */
  selected(target: Target | undefined): void
  pointed(pointed: Pointed | undefined): void
}

/** What the pointer or the keyboard is on, and where a card about it belongs. */
export interface Pointed {
  readonly target: Target
  readonly place: Place
}

export interface GraphElements {
  readonly sky: HTMLElement
  readonly swarm: HTMLCanvasElement
  readonly exchanges: HTMLCanvasElement
}

/**
 * Draws the swarm on two canvases: peers and connections on one, exchanges in flight on the other.
 *
 * The graph uses d3-force and its own canvas code. force-graph 1.52 would replace less than half of that, has no
 * keyboard navigation or reduced-motion mode, restarts its layout whenever a peer comes or goes, and inserts `<style>`
 * elements, which the content security policy forbids. It is slower too: with 1,000 peers and 2,000 edges at rest, a
 * frame takes 21 to 64 ms against 15 to 19 (three alternating runs, headless Chromium with software rendering on two
 * busy cores).
 */
export interface GraphView {
  readonly scene: Scene
  show(picture: Picture): void
  /** Shows an exchange after a delay. An exchange with an unknown peer is not shown. */
  pulse(from: string, to: string, kind: PulseKind, delayMs: number): void
  emphasise(selection: Target | undefined, found: ReadonlySet<string> | undefined): void
  zoom(factor: number): void
  pan(dx: number, dy: number): void
  /** Shows all peers, and keeps doing so as peers join and leave. */
  fitAll(): void
  /** Sets the margins in which no peers are placed. */
  setMargins(covered: Covered): void
  /** Moves from the peer in focus, or the middle, to the next in a direction. */
  step(direction: Direction): void
  pointedPeer(): string | undefined
  /** Returns what is at a place of the element. `coarse` widens the reach for fingers. */
  pointAt(x: number, y: number, coarse: boolean): Target | undefined
  leave(): void
  zoomAround(factor: number, x: number, y: number): void
  /** Reads the page's colours and sizes again. Call it when they have changed. */
  restyle(): void
}

const PULSE_MS = 1100
const MAX_PULSES = 600
const FIT_MARGIN = 44
/**
 * The greatest scale for a few peers, with letters of 14 pixels. It grows with the letters, since larger screens are
 * looked at from farther away.
 */
const FIT_SCALE = 1.9
const SETTLE_TICKS = 120

export function graphView(elements: GraphElements, events: GraphEvents, reducedMotion: () => boolean): GraphView {
  const { sky, swarm, exchanges } = elements
  const scene = new Scene()
  const flights = new Pulses({ capacity: MAX_PULSES, durationMs: PULSE_MS })
  const swarmContext = swarm.getContext('2d')!
  const exchangeContext = exchanges.getContext('2d')!
  let size: Size = { width: 1, height: 1 }
  let pixelRatio = 1
  let palette: Palette = readPalette(sky)
  let sprites: Sprites = nodeSprites(palette, pixelRatio)
  let viewport: Viewport = { scale: 1, x: 0, y: 0 }
  let covered: Covered = { top: 0, right: 0, bottom: 0 }
  let following = true
  let frame = 0
  let dirty = true
  let flying = false
  let pointed: Target | undefined
  let selection: Target | undefined
  let found: ReadonlySet<string> | undefined

  const wake = () => {
    if (frame === 0) frame = requestAnimationFrame(paint)
  }
  const repaint = () => {
    dirty = true
    wake()
  }

  /** Returns the view that shows all peers, with room for the names below them. */
  function wholeSwarm(): Viewport {
    const { top, right, bottom } = covered
    const free = { width: size.width - right, height: size.height - top - bottom - 2 * palette.rem }
    return panBy(fitBox(bounds(scene.layout.bodies), free, FIT_MARGIN, FIT_SCALE * (palette.rem / 14) ** 2), 0, top)
  }

  function paint(now: number): void {
    frame = 0
    const moved = reducedMotion() ? settle() : scene.layout.tick()
    if (following) follow(moved)
    scene.forget(now - GHOST_MS)
    if (dirty || moved || scene.ghosts.length > 0) {
      dirty = false
      const painting: SwarmPainting = { context: swarmContext, size, viewport, palette, sprites, pixelRatio, now }
      paintSwarm(painting, scene, emphasis())
      paintLabels(painting, scene, emphasis())
      if (pointed) tellPointed()
    }
    const still = reducedMotion()
    const flown = paintPulses({ context: exchangeContext, size, viewport, palette, now, still, rim }, flights)
    if (flown > 0 || flying) setAttributes(sky, { 'data-pulses': flown, 'data-pulses-shown': flights.shown })
    flying = flown > 0
    if (moved || flying || dirty || scene.ghosts.length > 0) wake()
  }

  function rim(id: string): number {
    return (scene.node(id)?.radius ?? 0) * nodeScale(viewport.scale) * 1.36
  }

  function settle(): boolean {
    const stirred = !scene.layout.calm
    scene.layout.settle(SETTLE_TICKS)
    return stirred
  }

  /** Goes along with the swarm's spread, a little in each frame. */
  function follow(moved: boolean): void {
    const goal = wholeSwarm()
    if (isNear(viewport, goal)) return
    viewport = reducedMotion() ? goal : approach(viewport, goal, moved ? 0.12 : 0.2)
    dirty = true
  }

  function emphasis(): Emphasis {
    const tie = pointed?.kind === 'connection' ? pointed : selection?.kind === 'connection' ? selection : undefined
    return {
      selected: selection?.kind === 'peer' ? selection.id : undefined,
      hovered: pointed?.kind === 'peer' ? pointed.id : undefined,
      tie: tie && connectionKey(tie.a, tie.b),
      found,
    }
  }

  function resize(): void {
    const box = sky.getBoundingClientRect()
    size = { width: Math.max(1, box.width), height: Math.max(1, box.height) }
    palette = readPalette(sky)
    const ratio = Math.min(2, window.devicePixelRatio || 1)
    if (ratio !== pixelRatio) sprites = nodeSprites(palette, ratio)
    pixelRatio = ratio
    for (const canvas of [swarm, exchanges]) {
      canvas.width = Math.round(size.width * ratio)
      canvas.height = Math.round(size.height * ratio)
      canvas.getContext('2d')!.setTransform(ratio, 0, 0, ratio, 0, 0)
    }
    scene.layout.shape(size.width / size.height)
    if (following) viewport = wholeSwarm()
    repaint()
  }

  function point(target: Target | undefined): void {
    if (sameTarget(target, pointed)) return
    pointed = target
    if (target) tellPointed()
    else events.pointed(undefined)
    repaint()
  }

  function tellPointed(): void {
    const place = pointed && placeBeside(scene.layout, viewport, pointed)
    if (pointed && place) events.pointed({ target: pointed, place })
    else point(undefined)
  }

  const look = (next: Viewport) => {
    following = false
    viewport = next
    repaint()
  }

  new ResizeObserver(resize).observe(sky)
  resize()

  return {
    scene,
    show(picture) {
      const wasEmpty = scene.nodes.length === 0
      scene.show(picture, performance.now())
      flights.retain(body => scene.layout.body(body.id) === body)
      if (wasEmpty && following) viewport = wholeSwarm()
      setAttributes(sky, { 'data-peers': scene.nodes.length, 'data-connections': scene.layout.ties.length })
      repaint()
    },
    pulse(from, to, kind, delayMs) {
      const a = scene.layout.body(from)
      const b = scene.layout.body(to)
      if (!a || !b) return
      flights.add(a, b, performance.now() + delayMs, kind)
      wake()
    },
    emphasise(nextSelection, nextFound) {
      selection = nextSelection
      found = nextFound
      sky.classList.toggle('searched', found !== undefined)
      repaint()
    },
    zoom: factor => look(zoomAt(viewport, factor, size.width / 2, size.height / 2)),
    zoomAround: (factor, x, y) => look(zoomAt(viewport, factor, x, y)),
    pan: (dx, dy) => look(panBy(viewport, dx, dy)),
    fitAll() {
      following = true
      wake()
    },
    setMargins(next) {
      covered = next
      wake()
    },
    step(direction) {
      const from = pointed?.kind === 'peer' ? scene.layout.body(pointed.id) : undefined
      const start = from ?? (selection?.kind === 'peer' ? scene.layout.body(selection.id) : undefined)
      const next = start
        ? neighbour(scene.layout.bodies, start, direction)
        : nearestPoint(scene.layout.bodies, 0, 0, 1e9)
      if (next) point({ kind: 'peer', id: next.id })
    },
    pointedPeer: () => (pointed?.kind === 'peer' ? pointed.id : undefined),
    pointAt(x, y, coarse) {
      point(targetAt(scene.layout, viewport, x, y, coarse))
      return pointed
    },
    leave: () => point(undefined),
    restyle() {
      palette = readPalette(sky)
      sprites = nodeSprites(palette, pixelRatio)
      repaint()
    },
  }
}
