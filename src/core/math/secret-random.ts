/** Fills an array with uniformly distributed bits. */
type Entropy = (words: Uint32Array<ArrayBuffer>) => void

/** Words that are drawn at a time: the most that `crypto.getRandomValues` gives. */
const DRAWN = 16_384

/** The normal density as 128 layers of equal area (Doornik 2005, "An improved ziggurat method to generate normal random samples"). */
const LAYERS = 128
const TAIL = 3.442619855899
const AREA = 9.91256303526217e-3
const edges = layerEdges()

function layerEdges(): Float64Array {
  const density = (x: number) => Math.exp(-0.5 * x * x)
  const found = new Float64Array(LAYERS + 1)
  found[0] = AREA / density(TAIL)
  found[1] = TAIL
  for (let i = 2; i < LAYERS; i++) found[i] = Math.sqrt(-2 * Math.log(AREA / found[i - 1]! + density(found[i - 1]!)))
  return found
}

/**
 * Random numbers that nobody else can know, from the system's cryptographic source: other peers know the run's seed and could
 * subtract noise that came from it. Simulations, which must repeat, hand in a source of their own.
 */
export class SecretRandom {
  readonly #entropy: Entropy
  readonly #words = new Uint32Array(DRAWN)
  #next = DRAWN

  constructor(entropy: Entropy = words => crypto.getRandomValues(words)) {
    this.#entropy = entropy
  }

  /** Draws a uniform number in (0, 1), with 53 bits of resolution. */
  next(): number {
    const at = this.#draw()
    return (this.#words[at]! * 2 ** 21 + (this.#words[at + 1]! >>> 11) + 0.5) / 2 ** 53
  }

  /** Adds independent normal noise to each value. */
  addNormal(values: Float32Array, deviation: number): void {
    for (let i = 0; i < values.length; i++) values[i] = values[i]! + deviation * this.#normal()
  }

  #normal(): number {
    while (true) {
      const at = this.#draw()
      const low = this.#words[at + 1]!
      // 53 bits say where in the layer, seven others in which layer.
      const place = (this.#words[at]! * 2 ** 21 + (low >>> 11) + 0.5) / 2 ** 52 - 1
      const layer = low % LAYERS
      const x = place * edges[layer]!
      if (Math.abs(x) < edges[layer + 1]!) return x
      if (layer === 0) return Math.sign(place) * this.#beyondTail()
      if (this.#isBelowDensity(x, layer)) return x
    }
  }

  #isBelowDensity(x: number, layer: number): boolean {
    const relative = (edge: number) => Math.exp(-0.5 * (edge * edge - x * x))
    const outer = relative(edges[layer]!)
    const inner = relative(edges[layer + 1]!)
    return inner + this.next() * (outer - inner) < 1
  }

  #beyondTail(): number {
    while (true) {
      const x = -Math.log(this.next()) / TAIL
      if (-2 * Math.log(this.next()) >= x * x) return TAIL + x
    }
  }

  /** @returns the index of two unused words */
  #draw(): number {
    if (this.#next === DRAWN) {
      this.#entropy(this.#words)
      this.#next = 0
    }
    this.#next += 2
    return this.#next - 2
  }
}
