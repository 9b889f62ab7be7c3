import { join } from 'node:path'
import { shippedText } from '../../compute/data/paths/placeholders.ts'
import type { TextConfig } from '../../compute/data/text-data.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { MurmurError } from '../../core/errors.ts'
import { hashFile } from '../../core/files/hash-file.ts'
import { makeDirectory } from '../../core/files/storage.ts'
import type { NetworkInit } from '../../peer/connection/open-transport.ts'
import { openGguf } from '../../pretrained/gguf/open-gguf.ts'
import { planGguf } from '../../pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../pretrained/gguf/write-gguf.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import { type Family, type Variant, writeFamily } from '../../pretrained/variants/family-file.ts'
import { modelIdentity } from '../../pretrained/variants/model-identity.ts'
import { noteTextKind } from '../../pretrained/variants/text-kind-file.ts'
import { SOURCE } from '../../pretrained/variants/variant-path.ts'
import { textOfFamily } from '../../run/migrations/family.ts'
import { type HeldOutText, heldOutText } from '../../run/model/held-out-text.ts'
import type { OpenedLanguageModel } from '../../run/model/open-language-model.ts'
import { fileName } from '../output-files.ts'
import { measureConfidence, measureVariant } from './measure-variant.ts'
import { Pruner } from './pruner.ts'
import { dataOf, removeRetraining, retrainVariant } from './retrain-variant.ts'

export interface MakeFamilyInit {
  folder: string
  /** Shares of heads and feed-forward units to remove. The whole model is in the family too. */
  remove: readonly number[]
  weights: WeightFormat
  threads: number
  /** The number of distillation steps, in which each smaller model learns from the whole one. */
  steps: number
  /** The network on which other peers can help with the distillation. @default trains alone */
  network?: NetworkInit | undefined
  /** The files of text to distil and measure on. @default see `heldOutText` */
  data?: readonly string[] | undefined
  /**
   * The family that is already in the folder. Its variants are reused if their files are intact; without it, all are
   * made anew.
   */
  earlier?: Family | undefined
  /** Called for each smaller model once others can help. */
  onInvitation(invitation: string): void
  /**
   * Reports progress.
   * @param task a description such as "measuring minus-30"
   * @param done the share of the task that is done, from 0 to 1
   */
  onProgress(task: string, done: number): void
}

/**
 * Runs `murmur shrink`: prunes and distils a model into smaller variants, which form a family together with it. Writes
 * `family.json` after each variant.
 * @throws MurmurError `USAGE` for a model that cannot be pruned, or another one or text than the earlier family's; see
 * `heldOutText` and `writeVariant`; the signal's reason
 */
export async function makeFamily(
  model: OpenedLanguageModel,
  init: MakeFamilyInit,
  signal: AbortSignal,
): Promise<Family> {
  const { folder, remove, steps } = init
  const pruner = new Pruner(model, init)
  pruner.requirePossible(remove)
  const text = textOfFamily(await heldOutText(model, init.data), init.earlier)
  const family = await begun(model, text, init, signal)
  const { variants, source } = family
  const lacks = (wanted: Pick<Variant, 'removed' | 'steps'>) =>
    !variants.some(({ removed, steps }) => removed === wanted.removed && steps === wanted.steps)
  const add = async (smaller: LanguageModel, variant: PlannedVariant) => {
    const whole = variant.removed === 0 ? undefined : model
    const learned = variant.steps > 0 ? await dataOf(model, init.data) : undefined
    put(
      variants,
      await writeVariant(smaller, variant, { ...init, source: source.sha256, text, whole, learned }, signal),
    )
    await writeFamily(folder, family)
  }
  if (lacks({ removed: 0, steps: 0 })) await add(model, { name: 'full', removed: 0, steps: 0 })
  const teacher = variants[0]!
  for (const removed of new Set(remove)) {
    if (!lacks({ removed, steps })) continue
    const name = `minus-${Number((100 * removed).toPrecision(3))}`
    const smaller = { ...model, ...(await pruner.prune(removed, signal)) }
    if (steps > 0) await retrainVariant(smaller, { ...init, name, teacher }, signal)
    await add(smaller, { name, removed, steps })
  }
  return family
}

/** Returns the family to add variants to: the intact ones of an earlier command, or none. */
async function begun(
  model: LanguageModel,
  { source: from, tokens }: HeldOutText,
  { folder, weights, earlier }: MakeFamilyInit,
  signal: AbortSignal,
): Promise<Family> {
  const source = { name: model.name, sha256: modelIdentity(model) }
  const family = { source, weights, context: model.model.context, text: { source: from, tokens } }
  await makeDirectory(folder)
  if (earlier) {
    requireSame(folder, earlier, family)
    return { ...family, variants: await intactOf(folder, earlier, signal) }
  }
  await removeRetraining(folder)
  const empty = { ...family, variants: [] }
  await writeFamily(folder, empty) // so that the next command recognizes the folder after an interrupt
  return empty
}

/** Inserts a variant in the order of size, or replaces the one of the same size. */
function put(variants: Variant[], variant: Variant): void {
  const place = variants.findIndex(({ removed }) => removed >= variant.removed)
  const isThere = variants[place]?.removed === variant.removed
  variants.splice(place < 0 ? variants.length : place, isThere ? 1 : 0, variant)
}

/** Refuses to continue a family of another model, precision or text. Losses on different texts cannot be compared. */
function requireSame(folder: string, earlier: Family, wanted: Omit<Family, 'variants'>): void {
  const { source, weights, text } = earlier
  const isSameText = text.source === wanted.text.source
  if (source.sha256 === wanted.source.sha256 && weights === wanted.weights && isSameText) return
  const found = `${source.name} in ${weights}, measured on ${text.source}`
  const message = `${folder} already holds variants of ${found}; --force overwrites it`
  throw new MurmurError({ code: 'USAGE', message, details: { folder } })
}

async function intactOf(folder: string, { variants }: Family, signal: AbortSignal): Promise<Variant[]> {
  // A file that cannot be read is not intact, so its variant is made anew.
  const hashes = await Promise.all(variants.map(({ file }) => hashFile(join(folder, file), signal).catch(() => '')))
  signal.throwIfAborted()
  return variants.filter(({ sha256 }, i) => hashes[i] === sha256)
}

interface WriteVariantInit {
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
type PlannedVariant = Pick<Variant, 'name' | 'removed' | 'steps'>

/**
 * Writes one variant of a family of pruned models as a GGUF file, and measures the model that the file holds.
 * @throws MurmurError see `writeGguf`; the signal's reason
 */
async function writeVariant(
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
