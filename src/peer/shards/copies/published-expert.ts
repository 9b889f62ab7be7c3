import { randomId } from '../../../core/math/random.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { addScaled } from '../../../core/vectors/vector.ts'
import { changeEncoding, MOST_CHANGES, type Published, type Version } from './copy-protocol.ts'

/**
 * The share of the period after which a new version is due. It is below 1, so that a peer that asks a little early need
 * not ask again.
 */
const EARLY = 0.75

/**
 * The milliseconds after which a follower that has the newest version gets another. A source that makes no more steps
 * still has to send what the encoding left out.
 */
const IDLE_MS = 10_000

/** The chunks of an encoded change. */
type Change = readonly Uint8Array[]

/**
 * The versions of an expert that its host publishes to *followers*, the peers that hold copies. Each version is the one
 * before plus the encoded difference to the trained values, so what the encoding leaves out goes into the next change
 * (Koloskova et al. 2019, arXiv:1902.00340). All followers get the same changes, so the memory does not grow with their
 * number.
 */
export class PublishedExpert {
  /** The values of the newest version. */
  readonly values: Float32Array
  /** The step after which the newest version was made. */
  step: number
  readonly #every: number
  readonly #clock: Clock
  #madeAt: number
  readonly #series = randomId()
  #number = 0
  /** The latest changes, oldest first. */
  readonly #changes: Change[] = []

  /** Makes the first version from the trained values. `every` is the number of steps between two versions. */
  constructor(trained: Float32Array, { step, every, clock }: { step: number; every: number; clock: Clock }) {
    this.values = new Float32Array(trained)
    this.step = step
    this.#every = every
    this.#clock = clock
    this.#madeAt = clock.now()
  }

  /**
   * Whether a new version should be made before a follower is answered.
   * @param has the version that the follower holds
   */
  isDue(step: number, has: Version | undefined): boolean {
    const isIdle = has && this.changesSince(has)?.length === 0 && this.#clock.now() - this.#madeAt >= IDLE_MS
    return isIdle || step - this.step >= EARLY * this.#every
  }

  /** Whether nobody has asked for so long that one change would leave too much out. */
  isOutdated(step: number): boolean {
    return step - this.step > MOST_CHANGES * this.#every
  }

  /**
   * Makes the next version.
   * @param trained the expert's current values, which must be finite, and are overwritten
   */
  async advance(trained: Float32Array, step: number): Promise<void> {
    addScaled(trained, this.values, -1)
    const change: Uint8Array[] = []
    const decoder = changeEncoding.decoder(trained)
    for (const chunk of changeEncoding.encode(trained)) {
      change.push(chunk)
      // Decoding overwrites the values that the chunk was made of, so that `trained` ends as what followers will add.
      decoder.write(chunk)
      await this.#clock.turn()
    }
    addScaled(this.values, trained, 1)
    if (this.#changes.push(change) > MOST_CHANGES) this.#changes.shift()
    this.#number += 1
    this.#madeAt = this.#clock.now()
    this.step = step
  }

  /**
   * Names the newest version, and the steps until the next.
   * @param step the step that the source has finished
   */
  newest(step: number): Published {
    const wait = Math.max(0, this.step + this.#every - step)
    return { version: { series: this.#series, number: this.#number }, wait }
  }

  /** Returns the changes that lead from a version to the newest; undefined if it is too old or from another series. */
  changesSince({ series, number }: Version): readonly Change[] | undefined {
    const first = this.#changes.length - (this.#number - number)
    return series === this.#series && first >= 0 && number <= this.#number ? this.#changes.slice(first) : undefined
  }
}
