import * as z from 'zod'
import type { Config } from '../architecture.ts'
import { type Reader, reader } from './family.ts'
import { type LlamaConfig, layersWhere } from './settings.ts'

/** Keys of config.json for a sliding window in some blocks. */
export const windowKeys = {
  sliding_window: z.int().positive().nullish(),
  layer_types: z.array(z.enum(['sliding_attention', 'full_attention'])).nullish(),
}

/**
 * Reads the sliding window. @param globalLayers the blocks that attend to all tokens, if the file has no `layer_types`
 */
export function readWindow(
  { sliding_window: window, layer_types: types }: z.output<z.ZodObject<typeof windowKeys>>,
  model: LlamaConfig,
  globalLayers: number[],
): Partial<LlamaConfig> {
  return {
    window: window ?? undefined,
    globalLayers: types ? layersWhere(model, layer => types[layer] !== 'sliding_attention') : globalLayers,
  }
}

export function writeWindow({ layers, window, globalLayers = [] }: LlamaConfig): Config {
  const typeOf = (layer: number): string =>
    window && !globalLayers.includes(layer) ? 'sliding_attention' : 'full_attention'
  return { sliding_window: window ?? null, layer_types: Array.from({ length: layers }, (_, layer) => typeOf(layer)) }
}

/** One window for all blocks. */
export const uniformWindow = {
  read: reader({ sliding_window: windowKeys.sliding_window }, (config, model) => readWindow(config, model, [])),
  write: ({ window }: LlamaConfig): Config => ({ sliding_window: window ?? null }),
}

/** Reads one window for all blocks from a GGUF file. llama.cpp ignores it, although the model was trained with it. */
export const storedUniformWindow: Reader = reader({ 'attention.sliding_window': z.int().optional() }, read => ({
  window: read['attention.sliding_window'],
}))

/** Qwen's files name a window that is off unless `use_sliding_window` says otherwise. */
export const switchedWindow = {
  read: reader(
    { ...windowKeys, use_sliding_window: z.boolean().nullish(), max_window_layers: z.int().default(28) },
    (config, model) =>
      config.use_sliding_window
        ? readWindow(
            config,
            model,
            layersWhere(model, layer => layer < config.max_window_layers),
          )
        : {},
  ),
  write: (model: LlamaConfig): Config => ({ use_sliding_window: model.window !== undefined, ...writeWindow(model) }),
}
