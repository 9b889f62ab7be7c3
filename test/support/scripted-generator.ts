import { byteTokenizer } from '../../src/compute/data/tokenizers/byte-tokenizer.ts'
import type {
  GeneratedToken,
  GenerationInit,
  ReviewedToken,
  TokenGenerator,
} from '../../src/compute/generate/token-generator.ts'
import { abortable } from '../../src/core/time/deadline.ts'

/** Writes what a test tells it to, a byte a token. It waits at each `|` of the text until it may go on or is stopped, and guesses after a `~`. */
export class ScriptedGenerator implements TokenGenerator {
  readonly context: number
  isOpen = true
  /** What it read, the newest last. */
  readonly prompts: string[] = []
  text = ''
  #go = Promise.withResolvers<void>()
  #read = Promise.withResolvers<void>()

  constructor(context: number) {
    this.context = context
  }

  goOn(): void {
    this.#go.resolve()
    this.#go = Promise.withResolvers()
  }

  /** Resolves when it has read one more prompt. */
  nextPrompt(): Promise<void> {
    return this.#read.promise
  }

  async *generate({ prompt, count }: GenerationInit, signal: AbortSignal): AsyncGenerator<GeneratedToken> {
    this.prompts.push(byteTokenizer.decode(prompt))
    this.#read.resolve()
    this.#read = Promise.withResolvers()
    let margin = 1
    let left = count
    for (const token of byteTokenizer.encode(this.text)) {
      if (left === 0) return
      if (token === '|'.charCodeAt(0)) await abortable(this.#go.promise, signal)
      else if (token === '~'.charCodeAt(0)) margin = 0
      else {
        yield { token, logProbability: 0, margin, alternatives: [] }
        margin = 1
        left--
      }
    }
  }

  async review(tokens: readonly number[], first: number): Promise<ReviewedToken[]> {
    return tokens.slice(first).map(best => ({ best, logProbability: 0, margin: 1 }))
  }

  forget(): void {}

  async close(): Promise<void> {
    this.isOpen = false
  }
}
