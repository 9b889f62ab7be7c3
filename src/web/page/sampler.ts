import type { PageMessage } from '../api/page-protocol.ts'

const EVERY_MS = 45_000
const TOKENS = 60

/** Asks now and then for a sample of what the model writes, while it trains and somebody may look. */
export class Sampler {
  readonly #tell: (message: PageMessage) => void
  #timer: ReturnType<typeof setInterval> | undefined

  constructor(tell: (message: PageMessage) => void) {
    this.#tell = tell
  }

  want(wanted: boolean): void {
    if (wanted === (this.#timer !== undefined)) return
    clearInterval(this.#timer)
    this.#timer = wanted ? setInterval(() => this.#ask(), EVERY_MS) : undefined
    if (wanted) this.#ask()
  }

  /** Asks for a sample at once. A model cannot continue an empty text, so it then begins a new line. */
  write(prompt: string): void {
    this.#tell({ type: 'write', prompt: prompt || '\n', tokens: TOKENS })
  }

  #ask(): void {
    if (!document.hidden) this.write('')
  }
}
