import { usesTools } from '../chat/tool-chat.ts'
import { withNumbers } from '../chat/written-numbers.ts'
import type { Conversation } from './read-examples.ts'
import { trainsReasoning } from './reasoning.ts'
import type { FoundPrompt, PromptTraits } from './site-prompt.ts'

/** Share of the examples that must agree. */
const NEARLY_ALL = 0.9

/** The most distinct values that are counted for the system message and for each variable, and the most variables. */
const MOST_VALUES = 64

type Counts<Value> = Map<Value, number>

/** Finds the system message and variables of nearly all of a site's examples, while they are tokenised. */
export class PromptTally {
  readonly #system: string | undefined
  readonly #messages: Counts<string | undefined>
  readonly #values = new Map<string, Counts<string>>()
  readonly #uses = { hasReasoning: false, hasTools: false }
  #all = 0

  /** @param system the run's message for examples without one */
  constructor(system: string | undefined) {
    this.#system = system
    this.#messages = new Map([[system, 0]])
  }

  add({ turns, tools, variables = {}, isRejected }: Conversation): void {
    const [first] = turns
    if (isRejected || !first) return
    this.#all++
    this.#uses.hasReasoning ||= trainsReasoning(turns)
    this.#uses.hasTools ||= usesTools(turns, tools)
    count(this.#messages, first.role === 'system' ? first.content : this.#system)
    for (const [name, value] of Object.entries(variables)) {
      if (!this.#values.has(name) && this.#values.size < MOST_VALUES) this.#values.set(name, new Map())
      if (this.#values.has(name)) count(this.#values.get(name)!, JSON.stringify(value, spelled))
    }
  }

  /** @param trained what the encoder has added to all examples */
  found(trained: Pick<PromptTraits, 'variables' | 'hasOwnCalls'>): FoundPrompt {
    const common = <Value>(counts: Counts<Value>): Value[] =>
      [...counts].flatMap(([value, times]) => (times >= NEARLY_ALL * this.#all ? [value] : []))
    const variables = Object.fromEntries(
      [...this.#values].flatMap(([name, counts]) => common(counts).map(json => [name, JSON.parse(json)])),
    )
    const shared = common(this.#messages)
    const plain = [...this.#messages].filter(([message]) => message === this.#system || message?.trim() === '')
    return {
      systemMessage: shared[0] ?? this.#system,
      promptTraits: {
        variables: { ...trained.variables, ...variables },
        ...this.#uses,
        ...(this.#uses.hasTools && trained.hasOwnCalls && { hasOwnCalls: true }),
      },
      messagesDiffer: shared.length === 0 && plain.reduce((sum, [, times]) => sum + times, 0) < this.#all / 2,
    }
  }
}

function count<Value>(counts: Counts<Value>, value: Value): void {
  if (counts.has(value) || counts.size < MOST_VALUES) counts.set(value, (counts.get(value) ?? 0) + 1)
}

/**
 * Restores numbers in JSON. One that keeps its spelling reaches the template as text, under a mark that only this
 * process knows.
 */
const spelled = (_: string, value: unknown): unknown => (typeof value === 'string' ? withNumbers(value) : value)
