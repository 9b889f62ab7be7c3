import type { ServedModel, ServedModels } from './served-model.ts'

/** Holds a served model that another can replace, while the requests that it has accepted finish on it. */
export class ReplaceableModel implements AsyncDisposable {
  readonly #models = new Map<string, ServedModel>()
  #retire: () => Promise<void> = async () => {}

  get models(): ServedModels {
    return this.#models
  }

  /**
   * Serves this model to new requests at once. Resolves when the one before has answered its last and is closed, with
   * its KV cache.
   * @param resources what to dispose of when this model is retired
   * @param model must have the same tokenizer as the one before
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
    // The first tokenizer stays in use: compiled grammars belong to a tokenizer, and hold nothing of a model.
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
