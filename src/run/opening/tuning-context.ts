import { exampleSource } from '../../compute/data/examples/example-source.ts'
import type { TextFiles, TextInput } from '../../compute/data/text-input.ts'
import { tokenisedCorpus } from '../../compute/data/tokens/token-cache.ts'

/**
 * The default context of an adapter, in tokens. An example costs only its own length, so its context leaves room for
 * those of later sites. But every window of a document costs the whole context, and so does each pass that a stage
 * keeps room for.
 */
export const TUNING_CONTEXT = { examples: 2048, stages: 1024, documents: 128 }

/** The most that `adapter.context` accepts. */
const LONGEST = 65_536

/** The share of the memory that an example may take. The base needs the rest. */
const MEMORY_SHARE = 0.25

/** The values of a block's forward and backward pass for one token, as a multiple of the model's width. */
const BLOCK_VALUES = 64

interface ContextLimits {
  /** The most tokens that the base reads. */
  allowed: number
  width: number
  layers: number
  batch: number
  /** The bytes that this machine has for training. */
  memory: number
}

/**
 * Returns the context for a site's examples: `usual`, doubled until it fits the longest example that base and memory
 * allow. The doubling leaves room for other sites, and tells them little about this one.
 * @throws MurmurError see `tokenisedCorpus`
 */
export async function contextOfExamples(
  { found, input }: { found: TextFiles; input: TextInput },
  usual: number,
  limits: ContextLimits,
): Promise<number> {
  const tokensWithin = async (context: number) => {
    const files = [found.files, ...(found.validation ? [found.validation] : [])]
    const sets = []
    for (const each of files) {
      const set = await tokenisedCorpus(await exampleSource(each, input, context), input.cache)
      set.close()
      sets.push(set)
    }
    return sets
  }
  const contexts = [usual]
  for (let next = 2 * usual; contexts.at(-1)! < limits.allowed && next <= LONGEST; next *= 2) {
    const context = Math.min(next, limits.allowed)
    if (exampleBytes(context, limits) > MEMORY_SHARE * limits.memory) break
    contexts.push(context)
  }
  // Mostly all fits, and the trainer then finds these tokens in the cache.
  if (contexts.length === 1 || (await tokensWithin(usual)).every(({ notes }) => !notes.tooLong && !notes.shortened))
    return usual
  const sizes = (await tokensWithin(contexts.at(-1)!)).flatMap(({ tokens }) => tokens)
  // The last token is a target only.
  return contexts.find(context => sizes.every(size => size - 1 <= context))!
}

/** Estimates the memory for an example: the attention masks of a batch, each block's input, and one block's values. */
const exampleBytes = (tokens: number, { width, layers, batch }: ContextLimits): number =>
  Float32Array.BYTES_PER_ELEMENT * ((batch + 3) * tokens ** 2 + tokens * width * (layers + BLOCK_VALUES))
