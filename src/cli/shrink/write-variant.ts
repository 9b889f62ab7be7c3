import { join } from 'node:path'
import { shippedText } from '../../compute/data/shipped-text.ts'
import type { TextConfig } from '../../compute/data/text-data.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { hashFile } from '../../core/hash-file.ts'
import { openGguf } from '../../pretrained/gguf/open-gguf.ts'
import { planGguf } from '../../pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../pretrained/gguf/write-gguf.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import type { Variant } from '../../pretrained/variants/family-file.ts'
import { noteTextKind } from '../../pretrained/variants/text-kind-file.ts'
import { SOURCE } from '../../pretrained/variants/variant-path.ts'
import type { HeldOutText } from '../../run/model/held-out-text.ts'
import { fileName } from '../file-name.ts'
import { measureConfidence } from './measure-confidence.ts'
import { measureVariant } from './measure-variant.ts'

export interface WriteVariantInit {
  folder: string
  weights: WeightFormat
  threads: number
  /** The identity of the whole model. */
  source: string
  /** The whole model that the variant is compared with; undefined when the whole model itself is written. */
  whole: LanguageModel | undefined
  text: HeldOutText
  /** The text that the variant learned from after it was pruned; undefined if it was not retrained. */
  learned: Partial<TextConfig> | undefined
  onProgress(task: string, done: number): void
}

/** What is known of a variant before it is written. */
export type PlannedVariant = Pick<Variant, 'name' | 'removed' | 'steps'>

/**
 * Writes one variant of a family of pruned models as a GGUF file, and measures the model that the file holds.
 * @throws MurmurError see `writeGguf`; the signal's reason
 */
export async function writeVariant(
  model: LanguageModel,
  variant: PlannedVariant,
  { folder, weights, threads, source, whole, text, learned, onProgress }: WriteVariantInit,
  signal: AbortSignal,
): Promise<Variant> {
  const { name } = variant
  const file = `${fileName(model.name)}-${name}.gguf`
  const path = join(folder, file)
  onProgress(`writing ${name}`, 0)
  const metadata = { [SOURCE]: { type: 'string', value: source } } as const
  await writeGguf(path, await planGguf(model, weights, metadata), signal)
  await noteTextKind(path, learned && (learned.paths ?? [shippedText]), learned)
  const onMeasured = (done: number) => onProgress(`measuring ${name}`, done)
  const measure = { weights, threads, sequences: text.sequences, onProgress: onMeasured }
  const written = await openGguf(path)
  const measured = await measureVariant(written, { ...measure, sequences: text.scored }, signal)
  if (whole) onProgress(`comparing ${name} with the whole model`, 0)
  const confidence = whole && (await measureConfidence(written, whole, measure, signal))
  return { ...variant, file, sha256: await hashFile(path, signal), ...measured, ...(confidence && { confidence }) }
}
