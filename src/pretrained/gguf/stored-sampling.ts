import { type GenerationSettings, generationOf } from '../generation-settings.ts'
import { withPlainNumbers } from '../huggingface/config-floats.ts'
import { invalidModel } from '../invalid-model.ts'
import type { ModelTokens } from '../language-model.ts'
import type { GgufHeader } from './gguf-header.ts'
import type { StoredValues } from './header-bytes.ts'

/** The GGUF key that holds all generation settings, which only murmur reads. */
const EXACT = 'murmur.generation_config'

const SHARED = [
  { key: 'temperature', gguf: 'temp', ollama: 'temperature' },
  { key: 'top_k', gguf: 'top_k', ollama: 'top_k' },
  { key: 'top_p', gguf: 'top_p', ollama: 'top_p' },
  { key: 'min_p', gguf: 'min_p', ollama: 'min_p' },
  { key: 'repetition_penalty', gguf: 'penalty_repeat', ollama: 'repeat_penalty' },
]

/** Returns the sampling settings that llama.cpp and Ollama know too, with their names there. */
export function sharedSampling(generation: GenerationSettings = {}): ((typeof SHARED)[number] & { value: number })[] {
  const plain = withPlainNumbers(generation)
  return SHARED.flatMap(names => {
    const value = plain[names.key]
    return typeof value === 'number' ? [{ ...names, value }] : []
  })
}

export const exactGeneration = ({ generation }: ModelTokens): StoredValues =>
  generation ? { [EXACT]: { type: 'string', value: JSON.stringify(generation) } } : {}

/** Returns a model's generation settings as GGUF metadata: under llama.cpp's keys, and in full under murmur's. */
export function samplingMetadata(model: ModelTokens): StoredValues {
  const shared = sharedSampling(model.generation).map(({ gguf, value }) => [
    `general.sampling.${gguf}`,
    { type: gguf === 'top_k' ? 'int32' : 'float32', value },
  ])
  return { ...Object.fromEntries(shared), ...exactGeneration(model) }
}

/** Reads the generation settings of a GGUF file, which may be a peer's. @throws MurmurError `CHECKPOINT_INVALID` */
export function ggufGeneration(metadata: GgufHeader['metadata'], path: string): Pick<ModelTokens, 'generation'> {
  try {
    if (metadata.has(EXACT)) return generationOf(JSON.parse(String(metadata.get(EXACT))))
  } catch (cause) {
    throw invalidModel(path, `expected an object in JSON in ${EXACT}`, cause)
  }
  const found = SHARED.flatMap(({ key, gguf }): [string, unknown][] => {
    const stored = metadata.get(`general.sampling.${gguf}`)
    if (typeof stored !== 'number' || !Number.isFinite(stored)) return []
    const value = Number(stored.toPrecision(7)) // float32 has no 0.6
    return [[key, Number.isInteger(value) && key !== 'top_k' ? { __float__: value.toFixed(1) } : value]]
  })
  // llama.cpp samples unless the temperature is 0, which transformers refuses.
  if (metadata.get('general.sampling.temp') === 0) return {}
  return found.length > 0 ? generationOf({ do_sample: true, ...Object.fromEntries(found) }) : {}
}
