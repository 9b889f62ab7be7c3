import { onnxEngine } from '../../compute/engine/onnx-engine.ts'
import { mixtureOf, transformerOf } from '../../compute/models/registry.ts'
import { type Branch, branchesOf } from '../../compute/pruning/branches.ts'
import { chooseUnits, largestShare } from '../../compute/pruning/choose-units.ts'
import { pruneModel, type Transformer } from '../../compute/pruning/prune-model.ts'
import { unitImportance } from '../../compute/pruning/unit-importance.ts'
import { MurmurError, usage } from '../../core/errors.ts'
import { learnedText } from '../../run/model/held-out-text.ts'
import type { OpenedLanguageModel } from '../../run/model/open-language-model.ts'

interface PrunerInit {
  threads: number
  data?: readonly string[] | undefined
  onProgress(task: string, done: number): void
}

/**
 * Removes the attention heads and feed-forward units that matter least from a model. Their importance is measured once,
 * when it is first needed.
 */
export class Pruner {
  readonly #model: OpenedLanguageModel
  readonly #init: PrunerInit
  readonly #transformer: Transformer
  readonly #branches: readonly Branch[]
  #importance: Float64Array[] | undefined

  /** @throws MurmurError `USAGE` for a model without heads and feed-forward units of its own */
  constructor(model: OpenedLanguageModel, init: PrunerInit) {
    const settings = transformerOf(model.settings)
    if (!settings || mixtureOf(settings)) {
      const found = settings ? 'a mixture of experts' : `one of kind ${model.settings.kind}`
      throw usage(`Expected a gpt or llama without experts to prune, got ${found}`)
    }
    this.#model = model
    this.#init = init
    this.#transformer = { settings, model: model.model, memory: model.memory }
    this.#branches = branchesOf(settings, model.model)
  }

  /** @throws MurmurError `USAGE` for a share that leaves nothing of a block */
  requirePossible(shares: readonly number[]): void {
    const most = Math.floor(100 * largestShare(this.#branches)) / 100
    const share = shares.find(each => each > most)
    if (share === undefined) return
    const message = `Expected to remove at most ${most}, as every block keeps some heads and units, got ${share}`
    throw new MurmurError({ code: 'USAGE', message, details: { share, most } })
  }

  /** Returns a pruned copy of the model. @param share the share of all heads and of all feed-forward units to remove */
  async prune(share: number, signal: AbortSignal): Promise<Transformer> {
    this.#importance ??= await this.#measure(signal)
    return pruneModel(this.#transformer, chooseUnits(this.#branches, this.#importance, share))
  }

  async #measure(signal: AbortSignal): Promise<Float64Array[]> {
    const { threads, data, onProgress } = this.#init
    const task = 'ranking heads and units by importance'
    onProgress(task, 0)
    const init = { ...this.#transformer, branches: this.#branches, sequences: await learnedText(this.#model, data) }
    return await unitImportance(onnxEngine({ threads }), init, signal, done => onProgress(task, done))
  }
}
