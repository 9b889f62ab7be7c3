import { BaseWeights } from '../weights/base-weights.ts'
import type { ModelParameter } from './model.ts'
import type { BaseModel } from './model-kind.ts'
import { tensorOf } from './model-memory.ts'
import { promptSpec } from './soft-prompt.ts'

/** How many of the first tokens count as common. BPE numbers its tokens roughly by frequency. */
const COMMON_TOKENS = 5000

/**
 * Returns the parameter of a soft prompt to train. It starts as embeddings of real tokens, from which small models
 * learn much better than from noise (Lester et al. 2021, arXiv:2104.08691).
 * @param text the tokens to start from, repeated or cut to fit as in PEFT. @default random common ones
 */
export function promptParameter(
  { model, memory }: BaseModel,
  count: number,
  text: ArrayLike<number> = [],
): ModelParameter {
  const { name: table, shape } = model.parameters[0]!
  const [vocabulary, width] = shape as [number, number]
  return {
    ...promptSpec(model, count),
    initialize(values, random) {
      const tokens = Array.from({ length: count }, (_, i) =>
        text.length > 0 ? text[i % text.length]! : random.integer(Math.min(vocabulary, COMMON_TOKENS)),
      )
      if (memory instanceof BaseWeights) return memory.gather(table, tokens, values)
      for (const [i, token] of tokens.entries())
        values.set(tensorOf(memory, table).subarray(token * width, (token + 1) * width), i * width)
    },
  }
}
