import { iconAddress, SVG, setAttributes } from '../../browser/element.ts'

const MOST = 60
/** The golden angle: each next bird finds the widest gap. */
const TURN = Math.PI * (3 - Math.sqrt(5))

/** Milliseconds between two pictures. A bird moves about a pixel meanwhile. Without a GPU, 60 pictures a second take up to a core. */
const FRAME_MS = 250

/** Draws one bird for each peer; the first is this device. They fly while it trains. */
export class Birds {
  readonly #sky: SVGSVGElement
  #frames: ReturnType<typeof setInterval> | undefined
  #flownMs = 0

  constructor(sky: SVGSVGElement) {
    this.#sky = sky
  }

  show(peers: number, isTraining: boolean): void {
    const sky = this.#sky
    const wanted = Math.min(MOST, Math.max(1, peers))
    while (sky.children.length > wanted) sky.lastElementChild!.remove()
    while (sky.children.length < wanted) sky.append(bird(sky.children.length))
    if (isTraining) this.#frames ??= setInterval(() => this.#fly(), FRAME_MS)
    else {
      clearInterval(this.#frames)
      this.#frames = undefined
    }
  }

  #fly(): void {
    this.#flownMs += FRAME_MS
    this.#sky.style.setProperty('--flown', `${this.#flownMs}ms`)
  }
}

function bird(i: number): SVGUseElement {
  const made = document.createElementNS(SVG, 'use')
  const distance = 30 * i ** 0.36 // the flock is denser towards its middle
  const [x, y] = [200 + 1.5 * distance * Math.cos(i * TURN), 65 + 0.43 * distance * Math.sin(i * TURN)]
  const size = i === 0 ? 26 : 21 - (i % 4) * 2 - i / 10
  setAttributes(made, { href: iconAddress('bird'), x: x - size / 2, y: y - size / 2, width: size, height: size })
  return made
}
