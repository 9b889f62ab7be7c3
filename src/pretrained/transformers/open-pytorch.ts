import { type OpenGeneratorInit, requireContext } from '../../compute/decoder/open-generator.ts'
import type { AdapterChanges } from '../../compute/models/adapter-changes.ts'
import { isSoftPrompt } from '../../compute/models/adapter-kinds.ts'
import type { TransformersModel } from '../../compute/models/frozen-model.ts'
import { AdapterSet } from '../../compute/pytorch/adapter-set.ts'
import { choosePytorch, dropEarlyWorker, startEarlyWorker } from '../../compute/pytorch/choose-pytorch.ts'
import { loadBase } from '../../compute/pytorch/load-base.ts'
import { PytorchGenerator } from '../../compute/pytorch/pytorch-generator.ts'
import { isErrorCode, usage } from '../../core/errors.ts'
import { storedBase } from '../gguf/locate-tensors.ts'
import { isSplit } from '../gguf/split-gguf.ts'
import { isModelFolder, transformersFolder } from '../huggingface/model-folder.ts'
import type { DescribedModel } from '../load-model.ts'
import type { FetchInit } from '../model-progress.ts'
import type { StreamedModel } from '../streamed-model.ts'

export type OpenPytorchInit = OpenGeneratorInit & FetchInit & { offload?: unknown }

/**
 * Opens a model for generation with PyTorch, if the options, its architecture or a GPU call for that.
 * @throws MurmurError `USAGE` for options that only built-in backends have; see `loadBase`
 */
export async function openPytorch(model: StreamedModel, init: OpenPytorchInit): Promise<PytorchGenerator | undefined> {
  const { base, lora, tokenizer } = model
  const { backend, threads = 1, sequences = 1, context = model.model.context, weights, signal } = init
  const named = [...(init.adapters ?? [])]
  const loras = named.filter((entry): entry is [string, AdapterChanges] => !isSoftPrompt(entry[1]))
  const [unsupported] = [
    (model.softPrompt || loras.length < named.length) && 'prompt tuning',
    init.offload && '--borrow',
    weights === 'int8' && '--weights int8',
    isSplit(base.path) && 'a split GGUF file',
  ].filter(Boolean)
  await using resources = new AsyncDisposableStack()
  resources.defer(dropEarlyWorker)
  const choice = await choosePytorch(
    backend,
    { isBuiltIn: !base.outlined, suits: !unsupported },
    init,
    startEarlyWorker,
  )
  if (!choice) return undefined
  if (unsupported) throw usage(`The PyTorch backend does not support ${unsupported}`)
  requireContext(context, model.model.context)
  init.onProgress?.({ task: `${choice.why ?? ''} Loading ${model.name} into PyTorch`.trim() })
  const adapters = new AdapterSet(lora, new Map(loras))
  try {
    const loaded = await loadBase(await filesOf(base), {
      lora: adapters.lora,
      threads,
      weights: weights as Exclude<typeof weights, 'int8'>,
      signal,
      onWarning: init.onWarning,
    })
    init.onProgress?.({ task: loaded.summary })
    return new PytorchGenerator(loaded, adapters, { context, sequences, symbols: tokenizer.vocabulary })
  } catch (error) {
    if (choice.isRequired || init.strict || !isErrorCode(error, 'BACKEND_UNAVAILABLE')) throw error
    init.onWarning?.(`${error.message}; cpu is used instead`)
    return undefined
  }
}

/** Returns a model's config and the locations of its tensors, as the PyTorch worker loads them. */
export async function filesOf({ path, outlined }: DescribedModel): Promise<TransformersModel | undefined> {
  if (outlined) return outlined.model
  return (await isModelFolder(path)) ? await transformersFolder(path) : (await storedBase(path)).transformers
}
