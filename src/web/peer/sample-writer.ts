import { textTokenizer } from '../../compute/data/tokenizers/open-tokenizer.ts'
import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import { CachedGenerator } from '../../compute/decoder/cached-generator.ts'
import { Decoder } from '../../compute/decoder/decoder.ts'
import { networkOf } from '../../compute/decoder/network-of.ts'
import type { ModelMemory } from '../../compute/models/model-memory.ts'
import type { Trainer } from '../../compute/trainer/trainer.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/** Longest sample with its prompt, in tokens: enough to see how the model writes. */
const LONGEST = 128

/** Writes with a copy of the newest parameters, beside the training. */
export class SampleWriter {
  readonly #trainer: Trainer
  readonly #memory: ModelMemory
  readonly #tokenizer: Tokenizer
  readonly #generator: CachedGenerator
  #isWriting = false

  private constructor(trainer: Trainer, memory: ModelMemory, tokenizer: Tokenizer, generator: CachedGenerator) {
    this.#trainer = trainer
    this.#memory = memory
    this.#tokenizer = tokenizer
    this.#generator = generator
  }

  /**
   * Opens a writer for a run's model.
   * @param tokenizerContent the content of the run's tokenizer.json, if it has one
   * @returns undefined for a model that does not continue texts token by token
   */
  static async open(
    { data, model }: RunSpecification,
    trainer: Trainer,
    tokenizerContent: Uint8Array | undefined,
  ): Promise<SampleWriter | undefined> {
    if (data.kind !== 'text') return undefined
    const tokenizer = await textTokenizer(data.tokenizer, { directory: '', tokenizerContent })
    const network = networkOf(model, tokenizer.vocabulary)
    if (!network) return undefined
    const { layout } = trainer
    const memory = { layout, parameters: trainer.allocate(layout.length) }
    const decoder = await Decoder.open({ network, memory, context: Math.min(network.context, LONGEST) })
    return new SampleWriter(trainer, memory, tokenizer, new CachedGenerator(decoder, tokenizer.vocabulary))
  }

  /**
   * Continues a text.
   * @param count the most tokens to generate
   * @returns undefined while another text is being written
   */
  async write(prompt: string, count: number, signal: AbortSignal): Promise<string | undefined> {
    if (this.#isWriting) return undefined
    this.#isWriting = true
    try {
      await this.#trainer.snapshot(0, this.#memory.parameters, signal)
      this.#generator.forget()
      // The model reads only the end of a long prompt, which leaves half of its context to write in.
      const tokens = [...this.#tokenizer.encode(prompt)].slice(-Math.ceil(this.#generator.context / 2))
      const init = { prompt: tokens, count: Math.min(count, this.#generator.context - tokens.length) }
      const written: number[] = []
      const [seed] = crypto.getRandomValues(new Uint32Array(1)) as unknown as [number]
      for await (const { token } of this.#generator.generate({ ...init, seed, topP: 0.9 }, signal)) written.push(token)
      return this.#tokenizer.decode(written)
    } finally {
      this.#isWriting = false
    }
  }

  async close(): Promise<void> {
    await this.#generator.close()
  }
}
