import type { ServedModel, ServedModels } from './served-model.ts'

/** A served model that another can take the place of, while the requests that it has accepted finish on it. */
export class ReplaceableModel implements AsyncDisposable {
  readonly #models = new Map<string, ServedModel>()
  #retire: () => Promise<void> = async () => {}

  get models(): ServedModels {
    return this.#models
  }

  /**
   * New requests get this model at once. Resolves when the one before has answered its last and is closed, with its KV cache.
   * @param resources of the model, which must have the same tokenizer
   */
  async replace(model: ServedModel, resources: AsyncDisposable): Promise<void> {
    const open = new Set<Promise<void>>()
    const hold = (): Disposable => {
      const { promise, resolve } = Promise.withResolvers<void>()
      open.add(promise)
      return {
        [Symbol.dispose]() {
          open.delete(promise)
          resolve()
        },
      }
    }
    // Compiled grammars belong to a tokenizer, and hold nothing of a model.
    const { tokenizer } = this.#models.values().next().value ?? model
    const retire = this.#retire
    this.#models.clear()
    this.#models.set(model.name, { ...model, tokenizer, hold })
    this.#retire = async () => {
      await Promise.all(open)
      await resources[Symbol.asyncDispose]()
    }
    await retire()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#retire()
  }
}
