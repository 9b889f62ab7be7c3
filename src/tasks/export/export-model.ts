import { join } from 'node:path'
import { expertsOf } from '../../compute/models/registry.ts'
import type { GgufWeightFormat } from '../../compute/weights/tensor-format.ts'
import { MurmurError, usage } from '../../core/errors.ts'
import { describeForeignModel } from '../../pretrained/foreign-model.ts'
import type { FloatDtype } from '../../pretrained/huggingface/write-files.ts'
import { createDescribed } from '../../pretrained/load-model.ts'
import type { MayHoldExpert } from '../../pretrained/model-marks.ts'
import { softPromptRefusal } from '../../pretrained/refuse-soft-prompt.ts'
import { StagedFiles } from '../../pretrained/staged-files.ts'
import { type AnyModel, isStreamed, streamModel } from '../../pretrained/streamed-model.ts'
import { streamAdapted } from '../../run/adapters/adapted-model.ts'
import { storedSitePrompt } from '../../run/adapters/stored-system-message.ts'
import { trainedChat } from '../../run/adapters/trained-chat.ts'
import { onePath } from '../../run/checkpoint/checkpoint-experts.ts'
import { textModel } from '../../run/checkpoint/checkpoint-model.ts'
import { withAllShards } from '../../run/checkpoint/checkpoint-shards.ts'
import { holdsExpert, type OpenedCheckpoint, openForUse } from '../../run/checkpoint/open-checkpoint.ts'
import { sharingOf } from '../../run/checkpoint/sharing.ts'
import { runLanguageModel } from '../../run/model/run-language-model.ts'
import { describeBase } from '../../run/model-files/cached-model-path.ts'
import { lostSitesOf } from '../../run/records/lost-sites.ts'
import { missingText } from '../../run/records/result-text.ts'
import type { TaskContext } from '../context.ts'
import { fetchShards } from '../models/fetch-models.ts'
import { announceExpert } from '../models/written-expert.ts'
import { provideBase } from './adapter-base.ts'
import { checkFolder, sayDefaults } from './check-prompts.ts'
import { type WrittenGguf, writeGgufModel } from './write-gguf-model.ts'
import { writeModelCard } from './write-model-card.ts'
import { ownDtype, writeAdapterFolder, writeModelFolder } from './write-model-folder.ts'
import { type OnnxOptions, type WrittenOnnx, writeOnnx } from './write-onnx.ts'

export interface ExportOptions extends OnnxOptions {
  onnx?: string
  huggingface?: string
  siteNames?: boolean
  peft?: string
  gguf?: string
  weights?: GgufWeightFormat | 'base'
  dtype?: FloatDtype | 'base'
  expert?: string | false
  prompt?: string
  from?: string[]
}

export interface Exported extends MayHoldExpert {
  checkpoint: string
  /** The checkpoint's step; absent for a pretrained model. */
  step?: number
  onnx?: WrittenOnnx
  huggingface?: string[]
  peft?: string[]
  gguf?: WrittenGguf
}

type ExportContext = TaskContext & { staged: StagedFiles }

/** Writes a checkpoint or a pretrained model in each of the formats asked for. If one fails, no file has changed. */
export async function exportModel(context: TaskContext, path: string, options: ExportOptions): Promise<Exported> {
  return await StagedFiles.during(staged => stageExport({ ...context, staged }, path, options))
}

async function stageExport(context: ExportContext, path: string, options: ExportOptions): Promise<Exported> {
  const pretrained = await describeForeignModel(path)
  if (pretrained) {
    const flag = (['onnx', 'peft', 'expert', 'prompt', 'from'] as const).find(name => options[name])
    if (flag) throw usage(`--${flag}: expected a run or a checkpoint, got the pretrained model ${path}`)
    const mark = announceExpert(context.output, pretrained, options)
    return { checkpoint: path, ...mark, ...(await writeLanguageModel(context, await streamModel(pretrained), options)) }
  }
  const opened = await wholeCheckpoint(context, path, options)
  const lost = await lostSitesOf(opened)
  if (lost.length > 0) context.output.warn(`This model may lack the data of ${missingText(lost)}`)
  const { model } = opened.specification
  const merged = (['onnx', 'huggingface', 'gguf'] as const).find(name => options[name] !== undefined)
  if (merged && model.kind === 'adapter' && model.virtualTokens) throw softPromptRefusal(`--${merged}`)
  // A marked base is in the merged formats, but not in an adapter.
  const { base } = opened.specification
  const siteExpert = holdsExpert(opened) ?? (merged && base && (await describeBase(base)).siteExpert)
  const mark = announceExpert(context.output, { path, siteExpert }, options)
  const peft = options.peft === undefined ? undefined : await writeAdapter(context, opened, options.peft)
  const onnx =
    options.onnx === undefined
      ? undefined
      : await writeOnnx(
          opened,
          options.onnx,
          { ...options, ...mark, sharedWith: await sharingOf(opened) },
          context.staged,
        )
  const exported = { checkpoint: opened.path, step: opened.state.step, ...mark, onnx, peft }
  if (options.huggingface === undefined && options.gguf === undefined) return exported
  return { ...exported, ...(await writeLanguageModel(context, await languageModelOf(opened), options, opened)) }
}

async function wholeCheckpoint(
  { output, signal }: TaskContext,
  path: string,
  options: ExportOptions,
): Promise<OpenedCheckpoint> {
  const found = await openForUse(path, ({ message }) => output.warn(message), { ...options, audience: 'home' })
  if (options.prompt !== undefined && expertsOf(found.specification.model) === undefined)
    throw usage(`--prompt selects a sequence-routed expert, but ${found.path} has none: leave it out`)
  const whole = await withAllShards({ fetchShards }, found, options.from, signal)
  return await onePath({ fetchShards }, whole, options, signal)
}

async function writeAdapter(context: ExportContext, opened: OpenedCheckpoint, folder: string): Promise<string[]> {
  const { output, staged } = context
  const { specification } = opened
  const { kind } = specification.model
  if (kind === 'external')
    throw usage(
      "--peft: this run's model exists only in your own program. There, call `murmur_mesh.load(model, directory)` and then `model.save_pretrained(folder)`",
    )
  if (!specification.base) throw usage(`--peft: expected a run that fine-tunes a base, got one of kind ${kind}`)
  const base = await describeBase(specification.base)
  const model = {
    ...base,
    ...(await createDescribed(base)),
    chat: trainedChat(base, specification, await storedSitePrompt(opened)),
  }
  const files = await writeWithBase(context, folder, model, opened)
  sayDefaults(output, model.chat)
  staged.afterwards(() => checkFolder(output, folder, model.chat))
  return files
}

async function writeWithBase(
  context: ExportContext,
  folder: string,
  model: Parameters<typeof writeAdapterFolder>[1],
  checkpoint: OpenedCheckpoint,
): Promise<string[]> {
  const { signal, staged } = context
  const { base, files } = await provideBase(context, folder, checkpoint)
  return [...(await writeAdapterFolder(folder, model, checkpoint, signal, { staged, base })), ...files]
}

async function languageModelOf(opened: OpenedCheckpoint): Promise<AnyModel> {
  const { kind } = opened.specification.model
  if (kind === 'adapter') return await streamAdapted(opened)
  const text = kind === 'module' ? undefined : await textModel(opened, {})
  const marks = { siteExpert: holdsExpert(opened), sharedWith: await sharingOf(opened) }
  if (text) return { ...runLanguageModel(opened.specification, text, await storedSitePrompt(opened)), ...marks }
  const message = `Expected a checkpoint of a gpt or llama, got one of kind ${kind}: it can be exported as ONNX`
  throw new MurmurError({ code: 'USAGE', message, details: { kind } })
}

async function writeLanguageModel(
  context: ExportContext,
  model: AnyModel,
  { huggingface, siteNames = false, gguf, weights = 'float16', dtype = 'float32' }: ExportOptions,
  checkpoint?: OpenedCheckpoint,
): Promise<Partial<Exported>> {
  if (gguf !== undefined && isStreamed(model) && model.base.outlined)
    throw usage(
      "--gguf needs an architecture of the built-in engine: export with --huggingface, and run llama.cpp's convert_hf_to_gguf.py on the folder",
    )
  sayDefaults(context.output, model.chat)
  const written: Partial<Exported> = {}
  const own = isStreamed(model) ? model.base.precision : 'float32'
  if (huggingface !== undefined)
    written.huggingface = await writeModelFolder(
      huggingface,
      model,
      checkpoint,
      context.signal,
      dtype === 'base' ? ownDtype(model) : dtype,
      context.staged,
    )
  if (huggingface !== undefined && checkpoint) {
    // The adapter gets a folder of its own: where transformers finds one, it loads that instead of the merged model.
    if (checkpoint.specification.model.kind === 'adapter')
      written.huggingface?.push(...(await writeWithBase(context, join(huggingface, 'adapter'), model, checkpoint)))
    context.staged.afterwards(() => checkFolder(context.output, huggingface, model.chat))
    const warn = (message: string): void => context.output.warn(message)
    written.huggingface?.push(await writeModelCard(huggingface, checkpoint, { siteNames, warn }, context.staged))
  }
  if (gguf === undefined) return written
  const trained = checkpoint?.specification.model
  const init = {
    weights: weights === 'base' ? own : weights,
    trainedContext: trained && 'context' in trained ? trained.context : undefined,
  }
  written.gguf = await writeGgufModel(context, gguf, model, init, context.staged)
  return written
}
