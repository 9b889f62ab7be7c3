import type { AdapterSettings } from '../../compute/models/adapter.ts'
import { type AdapterChanges, adapterChanges } from '../../compute/models/adapter-changes.ts'
import { joinAdapters, joinedSettings, scaleRanks } from '../../compute/models/joined-adapter.ts'
import type { Model } from '../../compute/models/model.ts'
import { tensorValues } from '../../compute/replica/named-tensors.ts'
import type { ExpertAccess, Trainer } from '../../compute/trainer/trainer.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'

/**
 * Returns a copy of a LoRA adapter that is being trained, in memory that threads share, so that a generator can use it.
 * `read` refreshes the copy from the trainer; its calls must not overlap.
 * @param expert the site's pinned expert, a second LoRA that is joined into the copy
 */
export function growingAdapter(
  base: Pick<Model, 'parameters'>,
  settings: AdapterSettings,
  trainer: Pick<Trainer, 'snapshot' | 'layout'>,
  expert?: Pick<ExpertAccess, 'read'>,
): { lora: AdapterChanges; read(): Promise<void> } {
  const { tensors, length } = trainer.layout
  const shared = sharedFloats(length)
  const whole = expert
    ? { settings: joinedSettings(settings), tensors: scaleRanks(tensors, 2), values: sharedFloats(2 * length) }
    : { settings, tensors, values: shared }
  const current = (): AdapterChanges => adapterChanges(base, whole.settings, tensorValues(whole))
  // A is a view of the snapshot, but B is a scaled copy.
  const lora = new Map(
    Array.from(current(), ([name, change]) => [name, { ...change, b: sharedFloats(change.b.length) }]),
  )
  return {
    lora,
    async read() {
      const own = await expert?.read('now')
      await trainer.snapshot(0, shared)
      if (own) joinAdapters(tensors, shared, own.parameters, whole.values)
      for (const [name, { b }] of current()) lora.get(name)!.b.set(b)
    },
  }
}
