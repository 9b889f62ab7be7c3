import type { AdapterSettings } from '../../compute/models/adapter.ts'
import { type AdapterChanges, adapterChanges } from '../../compute/models/adapter-changes.ts'
import type { Model } from '../../compute/models/model.ts'
import { tensorValues } from '../../compute/replica/named-tensors.ts'
import type { Trainer } from '../../compute/trainer/trainer.ts'
import { sharedFloats } from '../../core/parameters.ts'

/** A copy of a LoRA adapter that is being trained, in memory that threads share. Calls of `read` must not overlap. */
export function growingAdapter(
  base: Pick<Model, 'parameters'>,
  settings: AdapterSettings,
  trainer: Pick<Trainer, 'snapshot' | 'layout'>,
): { lora: AdapterChanges; read(): Promise<void> } {
  const { tensors, length } = trainer.layout
  const values = sharedFloats(length)
  const current = (): AdapterChanges => adapterChanges(base, settings, tensorValues({ tensors, values }))
  // A is a view of the snapshot, but B is a scaled copy.
  const lora = new Map(
    Array.from(current(), ([name, change]) => [name, { ...change, b: sharedFloats(change.b.length) }]),
  )
  return {
    lora,
    async read() {
      await trainer.snapshot(0, values)
      for (const [name, { b }] of current()) lora.get(name)!.b.set(b)
    },
  }
}
