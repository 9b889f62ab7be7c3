import { usage } from '../../core/errors.ts'
import { obtainableMemory } from '../../core/machine/free-memory.ts'
import type { Tokenizer } from '../data/tokenizers/tokenizer.ts'
import type { CreateEngineInit } from '../engine/create-engine.ts'
import type { Engine, InferenceGraph } from '../engine/engine.ts'
import type { TokenGenerator } from '../generate/token-generator.ts'
import { WindowGenerator } from '../generate/window-generator.ts'
import type { SequenceModel } from '../models/model.ts'
import type { ModelMemory } from '../models/model-memory.ts'
import type { ModelConfig } from '../models/registry.ts'
import { promptedParts, SOFT_PROMPT, type SoftPrompt } from '../models/soft-prompt.ts'
import { type DecoderInit, reservedTokens } from './decoder.ts'
import { defaultContext } from './network.ts'
import { networkOf } from './network-of.ts'
import type { WeightFormat } from './weight-format.ts'
import { WorkerGenerator } from './worker-generator.ts'

/** A language model with what it needs to generate text. */
export interface WritingModel {
  settings: ModelConfig
  model: SequenceModel
  memory: ModelMemory
  tokenizer: Pick<Tokenizer, 'vocabulary'>
  softPrompt?: SoftPrompt | undefined
}

export interface OpenGeneratorInit extends CreateEngineInit, Pick<DecoderInit, 'sequences' | 'context' | 'adapters'> {
  /**
   * The format of the matrices. With `float32` the generator reads the model's memory, and so follows its changes.
   * @default int8 with a KV cache, else float32
   */
  weights?: WeightFormat | undefined
}

/**
 * Opens a model for generating text. It runs in a thread of its own with a KV cache, unless a backend other than the
 * CPU is asked for or the model cannot use that cache. Then the model's own graph computes the whole sequence for each
 * token.
 * @throws MurmurError `USAGE` for integer weights without a KV cache, or a longer context than the model's;
 * `KERNEL_UNSUPPORTED`, `BACKEND_UNAVAILABLE`
 */
export async function openGenerator(writing: WritingModel, init: OpenGeneratorInit): Promise<TokenGenerator> {
  const { settings, model, memory, softPrompt } = writing
  const { vocabulary: symbols } = writing.tokenizer
  const { backend = 'cpu', threads, weights, sequences, adapters, signal } = init
  const longest = model.context - reservedTokens({ adapters })
  const { context = longest } = init
  requireContext(context, longest)
  const network = backend === 'auto' || backend === 'cpu' ? networkOf(settings, model.vocabulary) : undefined
  if (network) {
    const fitting = init.context ?? defaultContext(network, obtainableMemory() / (sequences ?? 1))
    const whole = Math.min(fitting, longest) + reservedTokens({ adapters, softPrompt })
    const decoder = {
      network,
      memory,
      weights: weights ?? 'int8',
      threads,
      sequences,
      context: whole,
      adapters,
      softPrompt,
    }
    return await WorkerGenerator.open({ decoder, symbols }, signal)
  }
  if (weights !== undefined && weights !== 'float32')
    throw usage(`This model needs --weights float32 on the backend ${backend}, got ${weights}`)
  if (adapters && adapters.size > 0) throw usage(`--adapter is not supported for this model on the backend ${backend}`)
  const { createEngine } = await import('../engine/create-engine.ts')
  return new WindowGenerator(await windowGraph(await createEngine(init), writing, context), { context, symbols })
}

/**
 * Compiles the graph from a whole window of tokens to their logits. A soft prompt is an input, so that the graph
 * follows its changes.
 */
async function windowGraph(
  engine: Engine,
  { model, memory, softPrompt }: WritingModel,
  context: number,
): Promise<InferenceGraph> {
  const tokens = { name: 'inputs', shape: [1, context], dtype: 'int32' } as const
  if (!softPrompt) return await engine.compileInference((p, batch) => model.logits(p, batch.inputs!), [tokens], memory)
  const { virtualTokens, values } = softPrompt
  const parts = promptedParts(model.parts!, virtualTokens)
  const graph = await engine.compileInference(
    (p, batch) => parts.reduce((x, part) => part.run({ ...p, ...batch }, x), batch.inputs!),
    [tokens, { name: SOFT_PROMPT, shape: [virtualTokens, values.length / virtualTokens], dtype: 'float32' }],
    memory,
  )
  return {
    ...graph,
    run: batch => graph.run({ ...batch, [SOFT_PROMPT]: values.slice() }),
    release: () => graph.release(),
  }
}

/** @throws MurmurError `USAGE` for a longer context than the model's */
export function requireContext(context: number, longest: number): void {
  if (context > longest) throw usage(`Expected a context of at most ${longest} tokens, the model's own, got ${context}`)
}
