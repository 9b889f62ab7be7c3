import { MurmurError } from '../../core/errors.ts'
import { median } from '../../core/math/median.ts'
import { copyVector } from '../../core/vectors/vector.ts'
import { requireFinite } from '../aggregation/plausible.ts'
import type { LastStep, SavedOuterState } from '../averager.ts'
import { fingerprint } from '../rounds/fingerprint.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import { prevailingState, spreadState, swapClaims } from './outer-handover.ts'

/**
 * The vectors that a user's rule declares to be this site's own. The rule changes them freely in an averaging round, which
 * may fail and run again. So a copy holds their values after the last applied result, and that copy is what checkpoints get.
 */
export class SiteState {
  /** All vectors in a row. */
  readonly committed: Float32Array
  readonly #pieces: readonly { vector: Float32Array; copy: Float32Array }[]
  /** Whether a hook has run since the last commit. */
  #isChanged = false

  /** @throws TypeError */
  constructor(declared: Readonly<Record<string, Float32Array>>) {
    for (const [name, vector] of Object.entries(declared))
      if (!(vector instanceof Float32Array)) throw new TypeError(`Expected siteState.${name} to be a Float32Array`)
    const vectors = Object.values(declared)
    this.committed = new Float32Array(vectors.reduce((sum, { length }) => sum + length, 0))
    let end = 0
    this.#pieces = vectors.map(vector => {
      end += vector.length
      return { vector, copy: this.committed.subarray(end - vector.length, end) }
    })
    this.commit()
  }

  commit(): void {
    for (const { vector, copy } of this.#pieces) copyVector(copy, vector)
    this.#isChanged = false
  }

  /** Readies the vectors for a hook: undoes what an earlier attempt has changed since the last commit. */
  beginAttempt(): void {
    if (this.#isChanged) this.#revert()
    this.#isChanged = true
  }

  #revert(): void {
    for (const { vector, copy } of this.#pieces) copyVector(vector, copy)
  }

  restore(saved: Float32Array): void {
    this.committed.set(saved)
    this.#revert()
  }
}

const markOf = (vectors: readonly Float32Array[]): number =>
  fingerprint(new Float32Array(Float64Array.from(vectors, fingerprint).buffer))

// A claim carries only integers.
const toBits = (value: number): number => new Int32Array(Float32Array.of(value).buffer)[0]!
const fromBits = (bits: number): number => new Float32Array(Int32Array.of(bits).buffer)[0]!

/** The vectors that a user's rule declares to be the same at all sites. */
export class RuleState {
  /** The number of results that the rule has committed. */
  age = 0
  readonly #vectors: readonly Float32Array[]

  /** @param longest the most values that a message of an averaging round may have. @throws TypeError */
  constructor(declared: Readonly<Record<string, Float32Array>>, longest: number) {
    for (const [name, vector] of Object.entries(declared))
      if (!(vector instanceof Float32Array) || vector.length > longest)
        throw new TypeError(`Expected sharedState.${name} to be a Float32Array of at most ${longest} values`)
    this.#vectors = Object.values(declared)
  }

  /**
   * Gives all members of an averaging round one state.
   * @returns their median step and learning rate: a site that resumed counts other steps, and its own would make the
   * states differ again
   * @throws MurmurError `MESSAGE_INVALID`, `VALUES_INVALID`
   */
  async align(group: PeerGroup, own: LastStep): Promise<LastStep> {
    const claims = await swapClaims(group, [markOf(this.#vectors), this.age, own.step, toBits(own.learningRate)])
    const state = prevailingState(claims)
    if (state) {
      const isHolder = state.holders.includes(group.self)
      const vectors = isHolder ? this.#vectors : this.#vectors.map(({ length }) => new Float32Array(length))
      await spreadState(group, state.holders, Object.fromEntries(vectors.map((each, i) => [`shared-state-${i}`, each])))
      if (!isHolder) this.#adopt(vectors, state)
    }
    const rates = Array.from(claims.values(), claim => fromBits(claim[3] ?? 0)).filter(Number.isFinite)
    return {
      step: median(Array.from(claims.values(), claim => claim[2] ?? 0)),
      learningRate: rates.length > 0 ? median(rates) : Number.NaN,
    }
  }

  /** @param own the site's own state, which is saved behind the shared vectors */
  save(own: Float32Array = new Float32Array()): SavedOuterState {
    const phi = new Float32Array(this.length + own.length)
    phi.set(own, this.length)
    for (const [i, piece] of this.#pieces(phi).entries()) piece.set(this.#vectors[i]!)
    return { phi, velocity: new Float32Array(), age: this.age }
  }

  restore({ phi, age }: SavedOuterState): void {
    this.#set(this.#pieces(phi), age)
  }

  #adopt(vectors: readonly Float32Array[], { mark, age }: { mark: number; age: number }): void {
    if (markOf(vectors) !== mark)
      throw new MurmurError({
        code: 'MESSAGE_INVALID',
        message: "Expected the rule's state that its holders announced",
      })
    for (const vector of vectors) requireFinite(vector)
    this.#set(vectors, age)
  }

  #set(vectors: readonly Float32Array[], age: number): void {
    for (const [i, vector] of vectors.entries()) this.#vectors[i]!.set(vector)
    this.age = age
  }

  get length(): number {
    return this.#vectors.reduce((sum, { length }) => sum + length, 0)
  }

  #pieces(joined: Float32Array): Float32Array[] {
    let end = 0
    return this.#vectors.map(({ length }) => {
      end += length
      return joined.subarray(end - length, end)
    })
  }
}
