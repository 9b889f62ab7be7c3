import type { FrozenModels } from '../models/frozen-model.ts'

/**
 * Where the parameters of each frozen model lie in their buffer. A view that is sent to a thread retains only 32 bits
 * of its offset and length, so these are sent beside it.
 */
export type FrozenViews = readonly { role: keyof FrozenModels; byteOffset: number; length: number }[]

export const frozenViews = (models: FrozenModels = {}): FrozenViews =>
  (Object.keys(models) as (keyof FrozenModels)[]).flatMap(role => {
    const view = models[role]?.memory?.parameters
    return view ? [{ role, byteOffset: view.byteOffset, length: view.length }] : []
  })

/** Mends the views of models that have arrived from another thread, of which those beyond 4 GiB are wrong. */
export function restoreViews(models: FrozenModels | undefined, views: FrozenViews): void {
  for (const { role, byteOffset, length } of views) {
    const memory = models![role]!.memory!
    memory.parameters = new Float32Array(memory.parameters.buffer, byteOffset, length)
  }
}
