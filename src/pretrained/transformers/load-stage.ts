import { AdapterSet } from '../../compute/pytorch/adapter-set.ts'
import { choosePytorch } from '../../compute/pytorch/choose-pytorch.ts'
import { type LoadedBase, loadBase } from '../../compute/pytorch/load-base.ts'
import { isErrorCode, usage } from '../../core/errors.ts'
import type { StagedModel } from '../blocks/staged-model.ts'
import { filesOf, type OpenPytorchInit } from './open-pytorch.ts'

/**
 * Loads a model's own stage and its adapter into PyTorch for generation, if the options, its architecture or a GPU call for that.
 * @throws MurmurError `USAGE` for what only built-in backends support; see `loadBase`
 */
export async function loadStage(model: StagedModel, init: OpenPytorchInit): Promise<LoadedBase | undefined> {
  const { backend, threads = 1, weights, signal, onWarning } = init
  const unsupported = weights === 'int8' ? '--weights int8' : !model.hasBase && 'a model that was trained from scratch'
  const choice = await choosePytorch(backend, { isBuiltIn: !model.base.outlined, suits: !unsupported }, init)
  if (!choice) return undefined
  if (unsupported) throw usage(`The PyTorch backend does not support ${unsupported}`)
  init.onProgress?.({ task: `${choice.why ?? ''} Loading ${model.own.name} of ${model.name} into PyTorch`.trim() })
  const { first, count } = model.own.range
  const [embedding, ...rest] = model.model.parts!
  const parts = [...(first === 0 ? [embedding!, rest.at(-1)!] : []), ...rest.slice(first, first + count)]
  const names = parts.flatMap(({ parameters }) => parameters.map(({ name }) => name))
  const whole = await filesOf(model.base)
  const own = whole && { ...whole, tensors: Object.fromEntries(names.map(name => [name, whole.tensors[name]!])) }
  const adapters = new AdapterSet(model.lora)
  let loaded: LoadedBase | undefined
  try {
    loaded = await loadBase(own, {
      lora: adapters.lora,
      stage: { blocks: Array.from({ length: count }, (_, i) => first + i), slots: 1 },
      threads,
      weights: weights as Exclude<typeof weights, 'int8'>,
      // An overflow loads the base again, which another peer's activations must not be able to cause.
      float16: false,
      signal,
      onWarning,
    })
    const values = adapters.valuesOf(undefined)
    if (values) await loaded.worker.request('set_adapter', {}, { values, signal })
    init.onProgress?.({ task: loaded.summary })
    return loaded
  } catch (error) {
    await loaded?.worker.close()
    if (choice.isRequired || init.strict || !isErrorCode(error, 'BACKEND_UNAVAILABLE')) throw error
    onWarning?.(`${error.message}; cpu is used instead`)
    return undefined
  }
}
