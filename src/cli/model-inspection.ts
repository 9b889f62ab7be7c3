import type { ModelConfig } from '../compute/models/registry.ts'
import { openForeignModel } from '../pretrained/foreign-model.ts'
import { inspectTensors, type TensorInspection, tensorLines } from './inspected-tensors.ts'
import { pairs } from './table.ts'

/** What `murmur inspect` prints of a pretrained model. */
export interface ModelInspection {
  path: string
  model: ModelConfig
  vocabulary: number
  /** The end-of-text tokens, decoded. */
  ends: readonly string[]
  parameters: number
  tensors: readonly TensorInspection[]
}

/**
 * Inspects a pretrained model. Returns undefined for a run directory or a checkpoint.
 * @throws MurmurError see `openForeignModel`
 */
export async function inspectModel(path: string): Promise<ModelInspection | undefined> {
  const opened = await openForeignModel(path)
  if (!opened) return undefined
  const { layout, parameters } = opened.memory
  return {
    path: opened.path,
    model: opened.settings,
    vocabulary: opened.tokenizer.vocabulary,
    ends: opened.ends.map(token => opened.tokenizer.decode([token])),
    parameters: layout.length,
    tensors: inspectTensors(layout.tensors, parameters),
  }
}

/** Describes a model by its kind and settings, in one line. */
export function describeModel({ kind, ...settings }: ModelConfig): string {
  const described = Object.entries(settings).filter(([key, value]) => key !== 'router' && String(value) !== '')
  const shown = (value: unknown) => (typeof value === 'object' ? JSON.stringify(value) : String(value))
  return [kind, ...described.map(([key, value]) => `${key} ${shown(value)}`)].join(', ')
}

/** Formats a model's inspection as text, without side effects. */
export function renderModel(inspection: ModelInspection, withTensors: boolean): string {
  const { path, model, vocabulary, ends, parameters, tensors } = inspection
  const lines = pairs([
    ['path', path],
    ['model', describeModel(model)],
    ['tokenizer', `${vocabulary} tokens`],
    ['ends', ends.join(' ') || undefined],
    ['parameters', `${parameters} in ${tensors.length} tensors`],
  ])
  return [...lines, ...(withTensors ? ['', ...tensorLines(tensors)] : [])].join('\n')
}
