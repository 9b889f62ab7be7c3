import { sha256Of } from '../../../core/bytes/sha256.ts'
import { isPersonal } from '../../../core/events/personal-details.ts'
import { describePlace, type Place, withoutEscapes } from '../files/invalid-data.ts'
import type { Finding } from './finding.ts'

/** The most values that are told apart. All further ones of a kind count as one value, which changes with any of them. */
const MOST_VALUES = 50_000

/** One value, however often it occurs. */
export interface DistinctDetail {
  kind: string
  /** A hash of the value, by which a later scan recognises it. */
  hash: string
  count: number
  /** Where it first occurs. */
  place: string
}

/** Collects the different personal details of a text, in bounded memory and without their values. */
export class DistinctDetails {
  readonly #byHash = new Map<string, DistinctDetail>()
  readonly #restByKind = new Map<string, DistinctDetail>()

  add({ kind, text, start, end }: Finding & { text: string }, place: Place): void {
    if (!isPersonal(kind)) return
    const hash = shortHash(text.slice(start, end))
    const isRest = !this.#byHash.has(hash) && this.#byHash.size >= MOST_VALUES
    const [details, key] = isRest ? [this.#restByKind, kind] : [this.#byHash, hash]
    const detail = details.get(key) ?? { kind, hash, count: 0, place: withoutEscapes(describePlace(place)) }
    details.set(key, detail)
    detail.count++
    if (isRest) detail.hash = shortHash(detail.hash + hash)
  }

  list(): DistinctDetail[] {
    return [...this.#byHash.values(), ...this.#restByKind.values()]
  }
}

export const shortHash = (text: string): string => sha256Of(text).slice(0, 16)
