import { setImmediate as nextTurn } from 'node:timers/promises'
import type { AdapterSettings } from '../../compute/models/adapter.ts'
import { type AdapterChanges, adapterChanges, addChanges } from '../../compute/models/adapter-changes.ts'
import { tensorValues } from '../../compute/replica/named-tensors.ts'
import type { Trainer } from '../../compute/trainer/trainer.ts'
import { sharedFloats } from '../../core/parameters.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'

/** An adapter that is being trained, and a copy of its base to which it is added. */
export class GrowingAdapter {
  readonly #base: Pick<LanguageModel, 'model' | 'memory'>
  readonly #settings: AdapterSettings
  readonly #trainer: Pick<Trainer, 'snapshot' | 'layout'>
  /** What is in the base's memory now. */
  #added: AdapterChanges = new Map()

  constructor(
    base: Pick<LanguageModel, 'model' | 'memory'>,
    settings: AdapterSettings,
    trainer: Pick<Trainer, 'snapshot' | 'layout'>,
  ) {
    this.#base = base
    this.#settings = settings
    this.#trainer = trainer
  }

  /** Adds the adapter as it is now in place of what was added before. Calls must not overlap. */
  async update(): Promise<void> {
    const { layout } = this.#trainer
    const values = sharedFloats(layout.length)
    await this.#trainer.snapshot(0, values)
    const changes = adapterChanges(this.#base.model, this.#settings, tensorValues({ tensors: layout.tensors, values }))
    for (const [name, change] of changes) {
      const former = this.#added.get(name)
      if (former) addChanges(this.#base.memory, new Map([[name, { ...former, b: former.b.map(value => -value) }]]))
      addChanges(this.#base.memory, new Map([[name, change]]))
      await nextTurn() // the peer goes on meanwhile
    }
    this.#added = changes
  }
}
