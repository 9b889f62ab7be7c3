import type { PeerTrainer, TrainerState } from '../../compute/trainer/trainer.ts'
import { random } from '../../core/math/random.ts'
import { copyLong, filling, type LongSource, type LongVector, MOST_IN_MEMORY } from '../../core/vectors/long-vector.ts'
import { scratchOf, sharedFloats } from '../../core/vectors/parameters.ts'

// These functions save and restore the state of any trainer. The model of a user's own loop may not fit into memory, so
// it is copied page by page. Whoever gets a copy must release it.

export interface ModelState<V extends LongSource = LongSource> extends Omit<TrainerState, 'parameters'> {
  parameters: V
}

/** Returns the rest of a trainer's state for a model that comes without optimizer state or a position in the data. */
export const bareState = (step: number): Omit<TrainerState, 'parameters'> => ({
  step,
  optimizer: {},
  optimizerAge: 0,
  batches: random(step).save(),
})

/** Copies the state of one step. A built-in trainer's copy is valid until its next `save`. */
export async function saveModel(trainer: PeerTrainer): Promise<ModelState<LongVector>> {
  if (!trainer.paged?.hold) return await copyModel(trainer)
  const held = await trainer.paged.hold()
  return { ...(await copyModel(trainer).finally(held.release)), step: held.step }
}

/** Like `saveModel`, for a loop that already stands still, also within a step. */
export async function copyModel(trainer: PeerTrainer): Promise<ModelState<LongVector>> {
  if (!trainer.paged) return await trainer.save()
  return { ...bareState(trainer.paged.step), parameters: await copyOf(trainer, liveModel(trainer)) }
}

export async function restoreModel(trainer: PeerTrainer, state: ModelState): Promise<void> {
  if (trainer.paged) await adoptModel(trainer, state.parameters, state.step)
  else await trainer.restore({ ...state, parameters: await inMemory(state.parameters) })
}

/** Gives the trainer these parameters and this step. See `PeerTrainer.adopt`. */
export async function adoptModel(trainer: PeerTrainer, parameters: LongSource, step: number): Promise<void> {
  if (!trainer.paged) return await trainer.adopt(await inMemory(parameters), step)
  await copyLong(trainer.paged, parameters)
  trainer.paged.step = step
}

/**
 * Returns the loss of these parameters on this peer's own data, and leaves them in the trainer. Returns undefined
 * without data, and for a stage or slice.
 */
export async function lossOf(
  trainer: PeerTrainer,
  { parameters, step }: Pick<ModelState, 'parameters' | 'step'>,
  signal: AbortSignal,
): Promise<number | undefined> {
  if (!trainer.evaluate || trainer.stage || trainer.slice || trainer.description.dataShare === 0) return undefined
  await adoptModel(trainer, parameters, step)
  const { loss, lacksLoss } = await trainer.evaluate(signal)
  if (lacksLoss) return undefined
  return Number.isFinite(loss) ? loss : Infinity
}

export async function copyOf(trainer: PeerTrainer, from: LongSource): Promise<LongVector> {
  const copy = scratchOf(trainer, from.length)
  await filling(copy, copyLong(copy, from))
  return copy
}

/**
 * Returns the trainer's state, to be read at once. A model too large to copy is read where it lies, so its loop must
 * stand still.
 */
export async function currentModel(trainer: PeerTrainer): Promise<ModelState> {
  const { paged } = trainer
  return paged && paged.length > MOST_IN_MEMORY
    ? { ...bareState(paged.step), parameters: liveModel(trainer) }
    : await copyModel(trainer)
}

const liveModel = (trainer: PeerTrainer): LongSource => ({
  length: trainer.layout.length,
  isLive: true,
  read: async (offset, into) => void (await trainer.snapshot(offset, into as Float32Array<SharedArrayBuffer>)),
})

export async function inMemory(vector: LongSource): Promise<Float32Array> {
  if (vector instanceof Float32Array) return vector
  const values = sharedFloats(vector.length)
  await copyLong(values, vector)
  return values
}
