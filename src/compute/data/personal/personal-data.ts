import { findMail, findNumbers } from './contact-patterns.ts'
import type { Finder, Finding } from './finding.ts'
import { findLabelled } from './labelled-values.ts'
import { listedNames } from './names.ts'
import { findKeys } from './secret-keys.ts'

export interface PersonalDataInit {
  finders?: readonly Finder[]
  /** Values that are no findings, whatever their capitals, spaces and punctuation. */
  keep?: readonly string[]
  keepKinds?: readonly string[]
}

/** Normalises a value for comparison. Dots and dashes tell addresses apart, but not numbers. */
const plain = (value: string): string =>
  value.toLowerCase().replaceAll(value.includes('@') ? /\s/g : /[^\p{L}\p{N}]/gu, '')

/** The one detector, for training data and escalated requests. It finds details in the form in which they are usually written. */
export class PersonalData {
  readonly #finders: readonly Finder[]
  readonly #keep: ReadonlySet<string>
  readonly #keepKinds: readonly string[]

  constructor(names: readonly string[], { finders = [], keep = [], keepKinds = [] }: PersonalDataInit = {}) {
    const listed = names.length > 0 ? [listedNames(names)] : []
    this.#finders = [...finders, findKeys, findMail, findLabelled, findNumbers, ...listed]
    this.#keep = new Set(keep.map(plain))
    this.#keepKinds = keepKinds
  }

  /** Returns the details in a text, in its order. Findings that overlap become one, of the first one's kind. */
  in(text: string): Finding[] {
    const all: Finding[] = []
    for (const find of this.#finders)
      for (const { kind: found, resembles = found, start, end } of find(text)) {
        const kind = [found, resembles].find(each => !this.#keepKinds.includes(each))
        if (kind) all.push({ kind, start, end })
      }
    if (all.length === 0 || (all.length === 1 && this.#keep.size === 0)) return all
    const joined: Finding[] = []
    for (const finding of all.sort((a, b) => a.start - b.start || b.end - a.end)) {
      const last = joined.at(-1)
      if (last && finding.start < last.end) last.end = Math.max(last.end, finding.end)
      else joined.push(finding)
    }
    return this.#keep.size > 0
      ? joined.filter(({ start, end }) => !this.#keep.has(plain(text.slice(start, end))))
      : joined
  }
}
