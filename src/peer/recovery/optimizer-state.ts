import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { allFinite } from '../../core/vectors/vector.ts'

// Under all-reduce, equal gradients make equal steps only with equal optimizers, so a site that catches up also fetches
// the optimizer's state. A built-in optimizer is sent as float32 values: its age in steps, then its vectors.

export async function saveOptimizer(trainer: PeerTrainer): Promise<Uint8Array | undefined> {
  if (trainer.paged) return await trainer.saveOptimizer?.()
  const { optimizer, optimizerAge } = await trainer.save()
  const vectors = Object.values(optimizer).map(({ values }) => values)
  const all = new Float32Array(vectors.reduce((sum, { length }) => sum + length, 1)).fill(optimizerAge, 0, 1)
  let at = 1
  for (const values of vectors) {
    all.set(values, at)
    at += values.length
  }
  return rawBytes(all)
}

/** Loads the bytes that `saveOptimizer` made at another site. Throws if they do not fit the built-in optimizer. */
export async function loadOptimizer(trainer: PeerTrainer, bytes: Uint8Array): Promise<void> {
  if (trainer.paged) return await trainer.loadOptimizer?.(bytes)
  const [state, all] = [await trainer.save(), new Float32Array(bytes.buffer)]
  let at = 1
  for (const { values } of Object.values(state.optimizer)) {
    values.set(all.subarray(at, at + values.length))
    at += values.length
  }
  const optimizerAge = all[0]!
  if (at !== all.length || !allFinite(all) || !Number.isSafeInteger(optimizerAge) || optimizerAge < 0)
    throw new Error('it is that of another optimizer')
  await trainer.restore({ ...state, optimizerAge })
}
