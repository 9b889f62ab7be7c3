import { describePlace } from '../files/invalid-data.ts'
import type { Conversation } from './read-examples.ts'

/** More or longer answers than these are no labels. */
const MOST = { answers: 1000, characters: 100 }

/** Finds the classes of which no example fits the context. */
export class AnswerTally {
  /** For each last answer: how many examples have it, whether any fits, and where the first is. */
  #answers: Map<string, { count: number; fits: boolean; first: string }> | undefined = new Map()

  add({ turns, place }: Conversation, fits: boolean): void {
    const answer = turns.at(-1)!.content
    if (answer.length > MOST.characters || this.#answers?.size === MOST.answers) this.#answers = undefined
    const seen = this.#answers?.get(answer) ?? { count: 0, fits, first: describePlace(place) }
    this.#answers?.set(answer, { ...seen, count: seen.count + 1, fits: seen.fits || fits })
  }

  /** The place of each lost class's first example. An answer that occurs once is no class. */
  get lost(): string[] {
    return [...(this.#answers?.values() ?? [])].filter(({ count, fits }) => !fits && count > 1).map(each => each.first)
  }
}
