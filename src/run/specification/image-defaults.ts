import { isMapping, merged } from '../../core/settings/merge.ts'
import { valueAt } from '../../core/settings/problems.ts'
import { type Override, overridden } from './overrides.ts'

/** Whether a user's file, or an override, asks for images or for a model of images. */
function asksForImages(file: unknown, overrides: readonly Override[]): boolean {
  const value = overridden(file, overrides)
  const model = valueAt(value, ['model', 'kind'])
  return model === 'mlp' || model === 'cnn' || valueAt(value, ['data', 'kind']) === 'images'
}

/** Lets `--data` stand for the section `data` of a run on images. */
export function withImageDefaults(
  file: unknown,
  overrides: readonly Override[],
  data: readonly string[] = [],
): unknown {
  if (data.length === 0 || !isMapping(file) || !asksForImages(file, overrides)) return file
  return merged({ data: { kind: 'images', images: data[0] } }, file)
}
