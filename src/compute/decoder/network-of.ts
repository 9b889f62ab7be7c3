import { describeLlama } from '../models/describe-llama.ts'
import { describeGpt } from '../models/gpt.ts'
import type { ModelConfig } from '../models/registry.ts'
import type { Network } from './network.ts'

/** Returns the network that a decoder computes for a model, or undefined if the model cannot use the KV cache. */
export function networkOf(settings: ModelConfig, vocabulary: number): Network | undefined {
  if (settings.kind === 'llama') return fitting(describeLlama(settings, vocabulary))
  return settings.kind === 'gpt' && settings.experts === undefined
    ? fitting(describeGpt(settings, vocabulary))
    : undefined
}

/**
 * Returns the network if ONNX Runtime's attention supports it: the head size must be a multiple of 8, and of 16 with
 * RoPE.
 */
function fitting(network: Network): Network | undefined {
  const { headSize, blocks } = network
  const fits = blocks.every(({ rotary }) =>
    rotary ? headSize % 16 === 0 && rotary.size % 16 === 0 : headSize % 8 === 0,
  )
  return fits ? network : undefined
}
