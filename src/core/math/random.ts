export type RandomState = readonly [number, number, number, number]

/** cyrb128, a 128-bit string hash: spreads a short name over the generator's whole state. */
function hash(name: string): [number, number, number, number] {
  let a = 1779033703
  let b = 3144134277
  let c = 1013904242
  let d = 2773480762
  for (let i = 0; i < name.length; i++) {
    const k = name.charCodeAt(i)
    a = b ^ Math.imul(a ^ k, 597399067)
    b = c ^ Math.imul(b ^ k, 2869860233)
    c = d ^ Math.imul(c ^ k, 951274213)
    d = a ^ Math.imul(d ^ k, 2716044179)
  }
  a = Math.imul(c ^ (a >>> 18), 597399067)
  b = Math.imul(d ^ (b >>> 22), 2869860233)
  c = Math.imul(a ^ (c >>> 17), 951274213)
  d = Math.imul(b ^ (d >>> 19), 2716044179)
  return [a >>> 0, b >>> 0, c >>> 0, d >>> 0]
}

/**
 * A stream of random numbers, named by a seed and labels: `random('run-1').fork('peer-3')` is the same stream on every
 * machine. The generator is sfc32 (Chris Doty-Humphrey, PractRand): 128 bits of state, passes PractRand to 2^45 bytes.
 */
export class Random {
  readonly #name: string
  #a: number
  #b: number
  #c: number
  #d: number

  constructor(name: string) {
    this.#name = name
    ;[this.#a, this.#b, this.#c, this.#d] = hash(name)
    for (let i = 0; i < 12; i++) this.#bits()
  }

  #bits(): number {
    const t = (((this.#a + this.#b) | 0) + this.#d) | 0
    this.#d = (this.#d + 1) | 0
    this.#a = this.#b ^ (this.#b >>> 9)
    this.#b = (this.#c + (this.#c << 3)) | 0
    this.#c = (this.#c << 21) | (this.#c >>> 11)
    this.#c = (this.#c + t) | 0
    return t >>> 0
  }

  /** Draws a uniform number in [0, 1), with 32 bits of resolution. */
  next(): number {
    return this.#bits() / 4294967296
  }

  /** Draws a uniform integer in [0, n). n must be in [1, 2^32]. */
  integer(n: number): number {
    return Math.floor(this.next() * n)
  }

  /** Draws a standard normal number by the Box-Muller transform. */
  normal(): number {
    const radius = Math.sqrt(-2 * Math.log(1 - this.next()))
    return radius * Math.cos(2 * Math.PI * this.next())
  }

  /**
   * Draws a lognormal number, clipped to the bounds, which are two standard deviations from the median. They must be >
   * 0.
   */
  lognormal(least: number, most: number): number {
    const drawn = Math.sqrt(least * most) * (most / least) ** (this.normal() / 4)
    return Math.min(most, Math.max(least, drawn))
  }

  /** An independent stream, derived from this stream's name and the label. Does not advance this stream. */
  fork(label: string | number): Random {
    return new Random(`${this.#name}/${label}`)
  }

  /** Shuffles the items in place (Fisher-Yates). */
  shuffle<T>(items: T[]): T[] {
    for (let i = items.length - 1; i > 0; i--) {
      const j = this.integer(i + 1)
      const held = items[i]!
      items[i] = items[j]!
      items[j] = held
    }
    return items
  }

  /** The state with which `restore` continues the stream at this point. */
  save(): RandomState {
    return [this.#a >>> 0, this.#b >>> 0, this.#c >>> 0, this.#d >>> 0]
  }

  restore(state: RandomState): void {
    ;[this.#a, this.#b, this.#c, this.#d] = state
  }
}

export function random(seed: string | number): Random {
  return new Random(String(seed))
}

/** A UUID of version 4 (RFC 9562) from a stream: as unique as the stream's name. */
export function uuid(stream: Random): string {
  const words = Array.from({ length: 4 }, () => stream.integer(2 ** 32))
  words[1] = (words[1]! & 0xffff0fff) | 0x4000
  words[2] = (words[2]! & 0x3fffffff) | 0x80000000
  const hex = words.map(word => (word >>> 0).toString(16).padStart(8, '0')).join('')
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20)].join('-')
}

/** A random UUID (RFC 9562, version 4). It does not use `crypto.randomUUID`, which pages without https lack. */
export function randomId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16))
  bytes[6] = (bytes[6]! & 0x0f) | 0x40
  bytes[8] = (bytes[8]! & 0x3f) | 0x80
  const hex = Array.from(bytes, byte => byte.toString(16).padStart(2, '0')).join('')
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}

/**
 * Runs `task` with `Math.random` replaced by a given stream. TensorFlow.js takes its default seeds from `Math.random`,
 * and users' models may call it too. `task` must be synchronous, so that no other code of this thread is affected.
 */
export function withMathRandom<T>(stream: Random, task: () => T): T {
  const original = Math.random
  Math.random = () => stream.next()
  try {
    return task()
  } finally {
    Math.random = original
  }
}
