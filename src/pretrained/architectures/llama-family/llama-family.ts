import { llamaVariations } from '../../../compute/models/llama-variations.ts'
import { type Architecture, countMatching, type Shapes } from '../architecture.ts'
import { fixedKeys, LLAMA_DEFAULTS, readConfig, writeConfig } from './config.ts'
import type { Family } from './family.ts'
import { readMetadata, writeMetadata } from './gguf.ts'
import type { LlamaConfig } from './settings.ts'

const EMBEDDING = 'model.embed_tokens.weight'

/** Sizes of an attention head, the usual one first. */
const HEAD_SIZES = [64, 32, 16, 8, 4, 2]

/** The architecture of a family that `models/llama.ts` computes. */
export function llamaFamily(family: Family): Architecture<LlamaConfig> {
  return {
    kind: 'llama',
    modelType: family.modelType,
    className: family.className,
    gainOffset: family.gainOffset,
    embedding: EMBEDDING,
    peft: { prefix: 'base_model.model.', isInputsFirst: false },
    hidden: [
      'heads',
      'rotaryBase',
      'epsilon',
      ...Object.keys(llamaVariations).filter(key => key !== 'declaredContext'),
    ],
    fixed: fixedKeys(family),
    read: fields => readConfig(family, fields),
    write: settings => writeConfig(family, settings),
    settingsOf(shapes, known) {
      const settings = known.kind === 'llama' ? (known as LlamaConfig) : guessLlama(shapes)
      return settings && { ...settings, tied: known.tied ?? !shapes.has('lm_head.weight') }
    },
    gguf: {
      name: family.gguf.name,
      read: (fields, has, vectors) => readMetadata(family, fields, has, vectors),
      write: settings => writeMetadata(family, settings),
    },
  }
}

function guessLlama(shapes: Shapes): Omit<LlamaConfig, 'tied'> | undefined {
  const [, width] = shapes.get(EMBEDDING) ?? []
  const [keys, inner] = ['self_attn.k_proj', 'mlp.gate_proj'].map(
    name => shapes.get(`model.layers.0.${name}.weight`)?.[0],
  )
  const layers = countMatching(shapes, /^model\.layers\.\d+\.input_layernorm\.weight$/)
  if (!width || !keys || !inner || layers === 0) return undefined
  const size = HEAD_SIZES.find(size => width % size === 0 && keys % size === 0) ?? 1
  const { max_position_embeddings: context, rope_theta: rotaryBase, rms_norm_eps: epsilon } = LLAMA_DEFAULTS
  return {
    kind: 'llama',
    layers,
    width,
    heads: width / size,
    context,
    keyValueHeads: keys / size,
    inner,
    rotaryBase,
    epsilon,
  }
}
