import { tokenizerJson } from '../../compute/data/tokenizers/open-tokenizer.ts'
import { transformerOf } from '../../compute/models/registry.ts'
import { usage } from '../../core/errors.ts'
import { embeddingScale } from '../../pretrained/huggingface/read-peft.ts'
import { tokenizerFiles } from '../../pretrained/huggingface/tokenizer-files.ts'
import type { FloatDtype } from '../../pretrained/huggingface/write-files.ts'
import { writeHuggingFace } from '../../pretrained/huggingface/write-folder.ts'
import { type PeftBase, writePeft } from '../../pretrained/huggingface/write-peft.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import type { DescribedModel } from '../../pretrained/load-model.ts'
import type { StagedFiles } from '../../pretrained/staged-files.ts'
import { type AnyModel, isStreamed, tensorReader } from '../../pretrained/streamed-model.ts'
import { writeMerged } from '../../pretrained/transformers/write-merged.ts'
import { withExpert } from '../../run/adapters/open-adapter.ts'
import { holdsExpert, type OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { sharingOf } from '../../run/checkpoint/sharing.ts'

/** Returns the type that keeps the precision of a model's base. */
export function ownDtype(model: AnyModel): FloatDtype {
  const own = isStreamed(model) ? model.base.precision : 'float32'
  return own === 'int8' || own === 'int4' ? 'float16' : own
}

/** Writes a model for transformers. @returns the paths written */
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
  return isStreamed(model) && model.base.outlined
    ? await writeMerged(folder, model, dtype, signal, staged)
    : await writeHuggingFace(folder, { model: settings, state, tokenizer, dtype, roles: model }, signal, staged)
}

/** Writes a run's adapter for PEFT. @returns the paths written @throws MurmurError `USAGE` for another run */
export async function writeAdapterFolder(
  folder: string,
  model: Omit<LanguageModel, 'memory'> & Pick<DescribedModel, 'outlined'>,
  checkpoint: OpenedCheckpoint,
  signal: AbortSignal,
  { staged, base }: { staged?: StagedFiles; base?: PeftBase | undefined } = {},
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
    base,
    declared: model.outlined?.outline.declared,
    tokenizer: tokenizerFiles(tokenizer, model, model.model.context - (settings.virtualTokens ?? 0)),
  } as const
  return await writePeft(folder, adapter, signal, staged)
}
