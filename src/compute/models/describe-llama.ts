import { type BlockDescription, headMatrix, type Matrix, type TransformerDescription } from './description.ts'
import type { LlamaSettings } from './llama-settings.ts'
import { type BlockSizes, blockSizes, headSizeOf } from './transformer-settings.ts'

const EMBEDDING = 'model.embed_tokens.weight'

/**
 * Describes a model of the Llama family as plain data. Its tensors have the same names and shapes as in Hugging Face's
 * transformers.
 */
export function describeLlama(settings: LlamaSettings, vocabulary: number): TransformerDescription {
  const { width, context, epsilon, tied, scaledEmbedding } = settings
  return {
    width,
    headSize: headSizeOf(settings),
    context,
    vocabulary,
    embeddings: { tokens: EMBEDDING, scale: scaledEmbedding ? Math.sqrt(width) : undefined },
    norm: { kind: 'rms', epsilon },
    blocks: blockSizes(settings).map((sizes, i) => describeBlock(settings, sizes, i)),
    lastNorm: 'model.norm',
    head: headMatrix(tied ? EMBEDDING : 'lm_head.weight', { width, vocabulary }),
  }
}

function describeBlock(
  settings: LlamaSettings,
  { heads, keyValueHeads, size, inner }: BlockSizes,
  i: number,
): BlockDescription {
  const { width, fused, qkvBias, qkNorm, queryScalar, geglu } = settings
  const block = `model.layers.${i}`
  const [attention, mlp] = [`${block}.self_attn`, `${block}.mlp`]
  const qkv = ['q', 'k', 'v']
  const matrix = (layer: string, names: string[], inputs: number, outputs: number): Matrix => ({
    tensors: names.map(name => `${layer}.${name}_proj.weight`) as [string, ...string[]],
    inputs,
    outputs,
    transposed: true,
  })
  return {
    norms: normsOf(settings, block),
    heads,
    keyValueHeads,
    attention: [
      matrix(attention, fused ? ['qkv'] : qkv, width, (heads + 2 * keyValueHeads) * size),
      matrix(attention, ['o'], heads * size, width),
    ],
    qkvBiases: qkvBias ? qkv.map(name => `${attention}.${name}_proj.bias`) : undefined,
    qkNorm: qkNorm && { names: [`${attention}.q_norm`, `${attention}.k_norm`], over: qkNorm },
    ...positionsOf(settings, i),
    scale: queryScalar && 1 / Math.sqrt(queryScalar),
    feedForward: [
      matrix(mlp, fused ? ['gate_up'] : ['gate', 'up'], width, 2 * inner),
      matrix(mlp, ['down'], inner, width),
    ],
    activation: geglu ? 'geglu' : 'swiglu',
  }
}

function normsOf({ norms }: LlamaSettings, block: string): BlockDescription['norms'] {
  const named = (name: string): string => `${block}.${name}_layernorm`
  if (norms === undefined) return [{ before: named('input') }, { before: named('post_attention') }]
  if (norms === 'after') return [{ after: named('post_attention') }, { after: named('post_feedforward') }]
  return [
    { before: named('input'), after: named('post_attention') },
    { before: named('pre_feedforward'), after: named('post_feedforward') },
  ]
}

function positionsOf(settings: LlamaSettings, i: number): Pick<BlockDescription, 'window' | 'rotary'> {
  const { rotaryBase, rotaryScaling, windowRotaryBase, rotarySize: size = headSizeOf(settings) } = settings
  const window = settings.globalLayers?.includes(i) ? undefined : settings.window
  if (settings.nopeLayers?.includes(i)) return { window }
  if (window && windowRotaryBase) return { window, rotary: { base: windowRotaryBase, size } }
  return { window, rotary: { base: rotaryBase, size, scaling: rotaryScaling } }
}
