import { MurmurError } from '../../core/errors.ts'
import type { LentBlocks, SharedPrefix } from '../../core/model/lent-blocks.ts'
import type { AdapterChanges } from '../models/adapter-changes.ts'
import { type Adapter, isSoftPrompt } from '../models/adapter-kinds.ts'
import type { ModelMemory } from '../models/model-memory.ts'
import type { SoftPrompt } from '../models/soft-prompt.ts'
import { BlockSession } from './block-session.ts'
import { Embedding } from './embedding.ts'
import type { WeightsFile } from './file-weights.ts'
import { type Network, weightBytes } from './network.ts'
import type { WeightFormat } from './weight-format.ts'

export interface DecoderInit {
  /** The network, with the blocks that the decoder computes itself. */
  network: Network
  memory: ModelMemory
  /** A file with the token embedding and all matrices in the format of `weights`. `memory` then needs only the rest. */
  file?: WeightsFile | undefined
  /**
   * The format of the matrices. `float32` reads `memory` in place, and so follows its changes; the others are copies.
   * @default 'float32'
   */
  weights?: WeightFormat | undefined
  /** @default 1 */
  threads?: number | undefined
  /** The number of sequences that can be continued at the same time. @default 1 */
  sequences?: number | undefined
  /** Longest sequence, in tokens. @default the network's */
  context?: number | undefined
  /** The adapters that a sequence can choose, by name: LoRA for these blocks, or a soft prompt. @default none */
  adapters?: ReadonlyMap<string, Adapter> | undefined
  /** The soft prompt of sequences that choose none of `adapters`. @default none */
  softPrompt?: SoftPrompt | undefined
  /** The unmerged LoRA adapter of sequences that choose none of `adapters`. @default none */
  lora?: AdapterChanges | undefined
  /** Computes the blocks that come before those of `network`. @default there are none */
  before?: LentBlocks | undefined
  /** The most bytes of quantized weights in one ONNX model, which must stay below 2 GiB. @default 512 MiB */
  sessionBytes?: number
}

/** Returns how many tokens of a decoder's context are reserved for its longest soft prompt. */
export const reservedTokens = ({ adapters, softPrompt }: Pick<DecoderInit, 'adapters' | 'softPrompt'>): number =>
  Math.max(0, ...[softPrompt, ...(adapters?.values() ?? [])].filter(isSoftPrompt).map(each => each.virtualTokens))

/** New tokens for some adjacent sequences, equally many for each. */
export interface DecoderStep {
  /** The index of the first sequence. The others follow it. */
  first: number
  /** The number of each sequence's earlier tokens in the KV cache. Whatever is cached behind them is overwritten. */
  lengths: readonly number[]
  /** [sequences, new] */
  tokens: Int32Array
  /** Positions among the new tokens whose logits are wanted. @default the last */
  wanted?: Int32Array
}

/**
 * Runs a transformer for inference with a KV cache: it takes new tokens of some sequences, and returns the logits that
 * follow them.
 */
export class Decoder {
  readonly context: number
  /** The context that soft prompts leave for text. */
  readonly textContext: number
  readonly vocabulary: number
  readonly sequences: number
  /**
   * The fewest tokens of a prompt to compute at once. Attention rounds one or two new tokens differently from more. Quantized
   * activations magnify that until a repeated request can get another answer.
   */
  readonly shortestPiece: number
  readonly #width: number
  readonly #embedding: Embedding
  readonly #before: LentBlocks | undefined
  /** The sessions that compute the blocks, in order. The last one has the head. */
  readonly #sessions: readonly BlockSession[]
  readonly #adapters: DecoderInit['adapters']
  readonly #softPrompt: SoftPrompt | undefined
  readonly #lora: AdapterChanges | undefined
  /** The name of each sequence's adapter. */
  readonly #adapted: (string | undefined)[] = []

  private constructor(init: DecoderInit, sessions: readonly BlockSession[]) {
    const { network, memory, weights = 'float32', sequences = 1, context = network.context, before } = init
    this.context = context
    this.textContext = context - reservedTokens(init)
    this.vocabulary = network.vocabulary
    this.sequences = sequences
    this.shortestPiece = weights === 'float32' ? 1 : 3
    this.#width = network.width
    this.#embedding = new Embedding(network, memory, weights === 'float32', init.file)
    this.#before = before
    this.#adapters = init.adapters
    this.#softPrompt = init.softPrompt
    this.#sessions = sessions
    this.#lora = init.lora
    this.refresh()
  }

  /** @throws MurmurError `BACKEND_UNAVAILABLE` */
  static async open(init: DecoderInit): Promise<Decoder> {
    const { network, weights = 'float32', threads = 1, sequences = 1, context = network.context, adapters } = init
    const ranks = [...(adapters?.values() ?? []), ...(init.lora ? [init.lora] : [])].flatMap(each =>
      isSoftPrompt(each) ? [] : Array.from(each.values(), ({ rank }) => rank),
    )
    const own = { weights, threads, sequences, context, adapterRank: Math.max(0, ...ranks) } as const
    const parts =
      weights === 'float32' || init.file ? [network] : cutNetwork(network, weights, init.sessionBytes ?? 2 ** 29)
    const sessions: BlockSession[] = []
    for (const part of parts) {
      const result = part === parts.at(-1) ? 'logits' : 'states'
      sessions.push(await BlockSession.open({ ...init, ...own, network: part, result }))
    }
    return new Decoder(init, sessions)
  }

  /** Adds new tokens to the KV cache, and returns their logits, [sequences, wanted, vocabulary]. */
  async run({ first, lengths, tokens, wanted }: DecoderStep): Promise<Float32Array> {
    const added = tokens.length / lengths.length
    const longest = Math.max(...lengths) + added
    if (longest > this.context) {
      const message = `Expected a sequence of at most ${this.context} tokens, got ${longest}`
      throw new MurmurError({ code: 'USAGE', message, details: { context: this.context, length: longest } })
    }
    const embedded = this.#embed({ first, lengths, tokens })
    let states = (await this.#before?.run({ first, lengths, states: embedded })) ?? embedded
    for (const session of this.#sessions.slice(0, -1)) states = await session.run({ first, lengths, states })
    return await this.#sessions.at(-1)!.run({ first, lengths, states }, wanted ?? Int32Array.of(added - 1))
  }

  /**
   * Gives a sequence an adapter. Its earlier tokens then have to be computed again.
   * @param name the adapter's name, or undefined for the model's default
   */
  adapt(sequence: number, name: string | undefined): void {
    const adapter = name === undefined ? this.#lora : this.requireAdapter(name)
    for (const session of this.#sessions) session.adapt(sequence, isSoftPrompt(adapter) ? undefined : adapter)
    this.#adapted[sequence] = name
  }

  /** Whether `copy` is possible. It is not if another peer holds the KV cache of some blocks. */
  get canCopy(): boolean {
    return !this.#before || this.#before.copy !== undefined
  }

  /** Copies a prefix of one sequence's KV cache to another. Call it only between two passes, and only if `canCopy`. */
  copy(prefix: SharedPrefix): void {
    this.#before?.copy?.(prefix)
    for (const session of this.#sessions) session.copy(prefix)
  }

  /** Reads `lora` again, whose values a trainer may have changed. */
  refresh(): void {
    if (!this.#lora) return
    for (let sequence = 0; sequence < this.sequences; sequence++) this.adapt(sequence, this.#adapted[sequence])
  }

  /**
   * Returns the soft prompt that belongs to an adapter's name, if any. A sequence with a soft prompt must begin with a
   * placeholder for each virtual token.
   * @throws MurmurError see `requireAdapter`
   */
  softPromptOf(name: string | undefined): SoftPrompt | undefined {
    const adapter = name === undefined ? this.#softPrompt : this.requireAdapter(name)
    return isSoftPrompt(adapter) ? adapter : undefined
  }

  /** @throws MurmurError `USAGE` if there is none of that name */
  requireAdapter(name: string): Adapter {
    const changes = this.#adapters?.get(name)
    if (changes) return changes
    throw new MurmurError({ code: 'USAGE', message: `The model has no adapter ${name}`, details: { name } })
  }

  async close(): Promise<void> {
    for (const session of this.#sessions) await session.close()
    this.#embedding.close()
  }

  #embed({ first, lengths, tokens }: DecoderStep): Float32Array {
    const width = this.#width
    const added = tokens.length / lengths.length
    const embedded = new Float32Array(tokens.length * width)
    for (const [i, token] of tokens.entries()) {
      const sequence = Math.floor(i / added)
      const prompt = this.softPromptOf(this.#adapted[first + sequence])
      const position = lengths[sequence]! + (i % added)
      this.#embedding.write(token, position, embedded.subarray(i * width, (i + 1) * width), prompt)
    }
    return embedded
  }
}

/**
 * Cuts a network into groups of consecutive blocks whose weights fit into `bytes`, followed by the head alone. A
 * network that fits whole is returned uncut.
 */
function cutNetwork(network: Network, weights: WeightFormat, bytes: number): Network[] {
  if (weightBytes(network, weights) <= bytes) return [network]
  const head: Network = { ...network, blocks: [] }
  const sizes = network.blocks.map(
    block => weightBytes({ ...network, blocks: [block] }, weights) - weightBytes(head, weights),
  )
  const each = Math.max(1, Math.floor(bytes / Math.max(1, ...sizes)))
  const runs = Array.from({ length: Math.ceil(sizes.length / each) }, (_, i) =>
    network.blocks.slice(i * each, (i + 1) * each),
  )
  return [...runs.map(blocks => ({ ...network, blocks })), head]
}
