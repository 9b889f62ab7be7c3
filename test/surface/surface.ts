/** Prefix of a fact that restricts callers, so that adding it breaks them and removing it does not. */
export const REQUIRES = 'requires '

const BETWEEN_FACTS = ' | '
const AFTER_PATH = ' :: '

/** What programs may rely on: for each path, such as a flag or a field, its types or values. */
export class Surface {
  readonly #facts = new Map<string, Set<string>>()

  static parse(text: string): Surface {
    const surface = new Surface()
    for (const line of text.split(/\r?\n/).filter(Boolean)) {
      const [path, facts] = line.split(AFTER_PATH)
      if (!path || !facts) throw new Error(`Expected "path${AFTER_PATH}facts" in the record, got: ${line}`)
      surface.add(path, ...facts.split(BETWEEN_FACTS))
    }
    return surface
  }

  add(path: string, ...facts: string[]): void {
    this.#facts.set(path, new Set([...(this.#facts.get(path) ?? []), ...facts]))
  }

  has(path: string): boolean {
    return this.#facts.has(path)
  }

  paths(): string[] {
    return [...this.#facts.keys()]
  }

  /** What would break a program that was written against `earlier`. */
  breaks(earlier: Surface): string[] {
    return [...earlier.#facts].flatMap(([path, before]) => {
      const now = this.#facts.get(path)
      if (!now) return [`${path} was removed`]
      const lost = [...before.difference(now)].filter(fact => !fact.startsWith(REQUIRES))
      // A new alternative, such as an object beside a string, may require what it likes.
      const wasComposite = ['object', 'function', 'command'].some(fact => before.has(fact))
      const required = [...now.difference(before)].filter(fact => wasComposite && fact.startsWith(REQUIRES))
      return [...lost.map(fact => `${path} lost ${fact}`), ...required.map(fact => `${path} now ${fact}`)]
    })
  }

  toString(): string {
    const lines = [...this.#facts].map(([path, facts]) => path + AFTER_PATH + [...facts].sort().join(BETWEEN_FACTS))
    return `${lines.sort().join('\n')}\n`
  }
}
