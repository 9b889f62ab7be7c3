import type { ModelConfig } from '../../../compute/models/registry.ts'
import { headSizeOf, LONGEST_CONTEXT } from '../../../compute/models/transformer-settings.ts'

export type LlamaConfig = Extract<ModelConfig, { kind: 'llama' }>

/** Indices of the blocks that pass a test. */
export function layersWhere({ layers }: Pick<LlamaConfig, 'layers'>, test: (layer: number) => unknown): number[] {
  return Array.from({ length: layers }, (_, layer) => layer).filter(test)
}

/** The last block of every `period`. */
export const everyNth = (model: Pick<LlamaConfig, 'layers'>, period: number): number[] =>
  layersWhere(model, layer => (layer + 1) % period === 0)

/**
 * Normalises settings so that equal models have one spelling: it drops those that change nothing, and limits the
 * context to what murmur computes.
 */
export function simplified(settings: LlamaConfig): LlamaConfig {
  const { width, heads, layers, rotaryScaling, window, windowRotaryBase } = settings
  const size = headSizeOf(settings)
  const declared = settings.declaredContext ?? settings.context
  const context = Math.min(
    settings.context,
    LONGEST_CONTEXT,
    rotaryScaling?.type === 'longrope' ? rotaryScaling.originalContext : Infinity,
  )
  const unless = (neutral: number, value: number | undefined) => (value === neutral ? undefined : value)
  const sorted = (list: readonly number[] = []) =>
    list.length > 0 ? layersWhere(settings, layer => list.includes(layer)) : undefined
  const globalLayers = sorted(settings.globalLayers)
  const slides = window && globalLayers?.length !== layers && (window < declared || windowRotaryBase)
  const all: LlamaConfig = {
    ...settings,
    context,
    declaredContext: unless(context, declared),
    headSize: unless(width / heads, size),
    rotarySize: unless(size, settings.rotarySize),
    queryScalar: unless(size, settings.queryScalar),
    nopeLayers: sorted(settings.nopeLayers),
    ...(slides ? { globalLayers } : { window: undefined, globalLayers: undefined, windowRotaryBase: undefined }),
  }
  const given = Object.entries(all).filter(([key, value]) => value !== undefined && (value !== false || key === 'tied'))
  return Object.fromEntries(given) as LlamaConfig
}
