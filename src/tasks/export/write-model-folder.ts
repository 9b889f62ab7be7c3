import { dirname, join } from 'node:path'
import { tokenizerJson } from '../../compute/data/tokenizers/open-tokenizer.ts'
import { transformerOf } from '../../compute/models/registry.ts'
import { usage } from '../../core/errors.ts'
import { modelFolderOf } from '../../pretrained/huggingface/model-folder.ts'
import { embeddingScale } from '../../pretrained/huggingface/read-peft.ts'
import { tokenizerFiles } from '../../pretrained/huggingface/tokenizer-files.ts'
import type { FloatDtype } from '../../pretrained/huggingface/write-files.ts'
import { writeHuggingFace } from '../../pretrained/huggingface/write-folder.ts'
import { type PeftBase, writePeft } from '../../pretrained/huggingface/write-peft.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import type { DescribedModel } from '../../pretrained/load-model.ts'
import { hubNameOf } from '../../pretrained/locate-model.ts'
import type { StagedFiles } from '../../pretrained/staged-files.ts'
import { type AnyModel, isStreamed, tensorReader } from '../../pretrained/streamed-model.ts'
import { writeMerged } from '../../pretrained/transformers/write-merged.ts'
import { withExpert } from '../../run/adapters/open-adapter.ts'
import { holdsExpert, type OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { sharingOf } from '../../run/checkpoint/sharing.ts'
import { readSources } from '../../run/model-files/model-sources.ts'

/**
 * Writes a model for transformers. A LoRA run's adapter goes into a folder of its own as well: where transformers finds an adapter, it
 * loads that and its base instead of the merged model.
 * @returns the paths written
 */
export async function writeModelFolder(
  folder: string,
  model: AnyModel,
  checkpoint: OpenedCheckpoint | undefined,
  signal: AbortSignal,
  dtype: FloatDtype = 'float32',
  staged?: StagedFiles,
): Promise<string[]> {
  const { settings, memory, siteExpert, sharedWith } = model
  // A run's own tokenizer file is copied byte for byte, so that its hash stays the same.
  const tokenizer =
    checkpoint?.tokenizer && !checkpoint.specification.base
      ? await tokenizerJson(checkpoint.tokenizer, process.cwd())
      : Buffer.from(JSON.stringify(model.tokenizer.json()))
  const state = { tensors: memory.layout.tensors, read: tensorReader(model), siteExpert, sharedWith }
  const files =
    isStreamed(model) && model.base.outlined
      ? await writeMerged(folder, model, dtype, signal, staged)
      : await writeHuggingFace(folder, { model: settings, state, tokenizer, dtype, roles: model }, signal, staged)
  if (checkpoint?.specification.model.kind !== 'adapter') return files
  return [...files, ...(await writeAdapterFolder(join(folder, 'adapter'), model, checkpoint, signal, staged))]
}

/** Writes a run's adapter for PEFT. @returns the paths written @throws MurmurError `USAGE` for another run */
export async function writeAdapterFolder(
  folder: string,
  model: Omit<LanguageModel, 'memory'> & Pick<DescribedModel, 'outlined'>,
  checkpoint: OpenedCheckpoint,
  signal: AbortSignal,
  staged?: StagedFiles,
): Promise<string[]> {
  const { model: settings } = checkpoint.specification
  if (settings.kind !== 'adapter') throw usage(`Expected a LoRA run, got a model of kind ${settings.kind}`)
  const tokenizer = Buffer.from(JSON.stringify(model.tokenizer.json()))
  const whole = withExpert(checkpoint, settings)
  const adapter = {
    settings: whole.settings,
    state: whole,
    siteExpert: holdsExpert(checkpoint),
    sharedWith: await sharingOf(checkpoint),
    kind: transformerOf(model.settings)?.kind,
    embeddingScale: embeddingScale(model),
    base: await baseOf(checkpoint),
    declared: model.outlined?.outline.declared,
    tokenizer: tokenizerFiles(tokenizer, model, model.model.context - (settings.virtualTokens ?? 0)),
  } as const
  return await writePeft(folder, adapter, signal, staged)
}

/**
 * Returns the name by which PEFT loads the adapter's base, or undefined for a GGUF file, which it cannot load by name.
 * A joiner knows only the name in the specification, not the commit.
 */
async function baseOf({ path, specification: { base } }: OpenedCheckpoint): Promise<PeftBase | undefined> {
  const { base: known } = await readSources(join(dirname(path), '..'))
  const source = known?.sha256 === base?.sha256 ? known?.source : undefined
  const hub = hubNameOf(source ?? base?.file ?? '')
  if (hub) return hub.file === undefined ? { name: hub.repository, revision: hub.revision } : undefined
  const folder = source && (await modelFolderOf(source))
  return folder ? { name: folder } : undefined
}
