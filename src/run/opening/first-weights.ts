import { createModel, hasSiteExperts, type ModelConfig } from '../../compute/models/registry.ts'
import { tensorValues } from '../../compute/replica/named-tensors.ts'
import type { StateVector } from '../../compute/replica/replica.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { differingSettings } from '../../pretrained/architectures/compare-settings.ts'
import { isGguf } from '../../pretrained/gguf/is-gguf.ts'
import { describeGguf } from '../../pretrained/gguf/open-gguf.ts'
import { madeWith } from '../../pretrained/huggingface/described-model.ts'
import { describePeft } from '../../pretrained/huggingface/read-peft.ts'
import { marksOfWeights } from '../../pretrained/huggingface/weight-files.ts'
import { openWeights } from '../../pretrained/huggingface/weights.ts'
import { invalidModel } from '../../pretrained/invalid-model.ts'
import type { ModelMarks } from '../../pretrained/model-marks.ts'
import { readFields } from '../../pretrained/read-fields.ts'
import { requireBase } from '../adapters/open-adapter.ts'
import { peftStart } from '../adapters/peft-start.ts'
import { requireLatest } from '../checkpoint/continued-run.ts'
import { isDirectory, openCheckpoint, openForUse } from '../checkpoint/open-checkpoint.ts'
import { runPaths } from '../checkpoint/run-directory.ts'
import { sharingOf } from '../checkpoint/sharing.ts'
import { offeredRound, readRound, refuseUndone } from '../checkpoint/stored-rounds.ts'

/** Parameters to begin with, instead of random ones. */
export interface FirstWeights extends ModelMarks {
  /** The path that the weights come from, for messages. */
  readonly path: string
  /** Reasons why they may not suit the run. */
  readonly warnings?: readonly string[]
  /** The site's pinned expert that belongs to the weights. `read` never gives it, since what that gives is shared. */
  readonly expert?: StateVector | undefined
  /** Fills `into` with the values of the layout's tensors. @throws MurmurError if they do not fit */
  read(layout: ParameterLayout, into: Float32Array): Promise<void>
}

/**
 * Opens the weights for a run's model: a GGUF file, a PEFT adapter, or what `openWeights` opens.
 * @throws MurmurError `CHECKPOINT_INVALID` for a model that computes something else, `MODEL_MISMATCH` for an adapter of another base,
 *   `STORAGE_FAILED`
 */
export async function openFirstWeights(path: string, run: Parameters<typeof peftStart>[1]): Promise<FirstWeights> {
  const { model, base } = run
  const peft = await describePeft(path)
  if (peft) {
    const { values, warnings, requireTokens } = await peftStart(peft, run)
    const read: FirstWeights['read'] = async ({ tensors }, into) => {
      requireTokens()
      for (const { name, offset, length } of tensors) into.set(values.get(name) ?? new Float32Array(length), offset)
    }
    return { path, warnings, read, siteExpert: peft.siteExpert, sharedWith: peft.sharedWith }
  }
  if (await isGguf(path)) return await ggufWeights(path, model)
  const weights = await openWeights(await deliveredPath(path))
  weights.requireSameFunction(model)
  if (!base) return Object.assign(weights, await marksOf(weights.path))
  // The expert must be the one beside these very weights: a run directory may offer another model than its newest.
  // It is for use at home, because it goes into this site's own expert, and never into what `read` gives.
  const opened = await openForUse(weights.path, () => {}, { audience: 'home' })
  requireBase(opened, { path: base.file, sha256: base.sha256 })
  const { model: before } = opened.specification
  const sharedWith = await sharingOf(opened)
  if (before.kind !== 'adapter' || model.kind !== 'adapter') return Object.assign(weights, { sharedWith })
  const factor = before.alpha / model.alpha
  const siteExpert = opened.specification.origin?.siteExpert || undefined
  const scaled = { ...withScaledB(weights, factor), siteExpert, sharedWith }
  if (!opened.expert) return scaled
  if (!hasSiteExperts(model))
    return { ...scaled, warnings: [`The site's expert in ${path} is left out, as this run has no adapter.expert`] }
  const expert = { tensors: opened.state.tensors, values: opened.expert }
  for (const [name, values] of tensorValues(expert)) if (isB({ name })) values.set(values.map(value => value * factor))
  return { ...scaled, expert }
}

/** Returns the file of the model that a run directory delivers, unless that is its newest. Other paths stay as they are. */
async function deliveredPath(path: string): Promise<string> {
  if (!(await isDirectory(runPaths(path).checkpoints))) return path
  await requireLatest(path)
  await refuseUndone(path)
  const offered = await offeredRound(path)
  const present = await readRound(path)
  return offered?.delivered && offered.delivered !== present?.checkpoint ? offered.delivered : path
}

/** Reads the marks of a file of weights. A checkpoint has none, since its run directory knows its audience. */
async function marksOf(file: string): Promise<ModelMarks> {
  // The weights have been opened already, so this fails only if they are no checkpoint.
  const opened = await openCheckpoint(file, () => {}).catch(() => undefined)
  return opened ? { sharedWith: await sharingOf(opened) } : await marksOfWeights(file)
}

const isB = ({ name }: { name: string }): boolean => name.endsWith('.lora_B.weight')

/** Scales the B matrices to make up for another LoRA alpha, so that the run begins with the same function. */
function withScaledB(weights: FirstWeights, factor: number): FirstWeights {
  return {
    path: weights.path,
    async read(layout, into) {
      await weights.read(layout, into)
      for (const { offset, length } of layout.tensors.filter(isB))
        for (let i = offset; i < offset + length; i++) into[i]! *= factor
    },
  }
}

async function ggufWeights(path: string, model: ModelConfig): Promise<FirstWeights> {
  const { settings: values, read, siteExpert, sharedWith } = await describeGguf(path)
  const settings = readFields(createModel.settings, { path, values })
  // The context is not compared, since tensors that depend on it have other shapes anyway. Nor are experts, which all
  // start from the same weights.
  const matters = (key: string): boolean =>
    !['context', 'declaredContext'].includes(key) && (key in settings || model.kind === 'llama')
  const key = differingSettings(settings, model).find(matters)
  if (key !== undefined) {
    const [found, expected] = [settings, model].map(each => each[key as keyof ModelConfig])
    const { context: _, ...fitting } = settings as Extract<ModelConfig, { context: number }>
    throw invalidModel(path, `${madeWith(key, found, expected)}; it fits model: ${JSON.stringify(fitting)}`)
  }
  return { path, siteExpert, sharedWith, read: (layout, into) => read(layout, into, layout) }
}

/** Returns the event text for given weights. Later rounds look for it in stored events, so it must never change. */
export const beginsWithText = (path: string): string => `begins with the weights of ${path}`
