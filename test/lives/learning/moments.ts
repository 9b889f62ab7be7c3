// The promise to a restarted site: it goes on with the moments that its optimizer had at the checkpoint's step.
import { isDeepStrictEqual } from 'node:util'
import type { PeerTrainer } from '../../../src/compute/trainer/trainer.ts'
import { restoreCheckpoint } from '../../../src/peer/starting/setup/first-state.ts'
import type { Checkpoint } from '../machine.ts'

/** Resumes a built-in trainer as a real peer does. @returns whether it then has the checkpoint's moments */
export async function resumesMoments(trainer: PeerTrainer, checkpoint: Checkpoint): Promise<boolean> {
  // A faulty restore could also change what it is given.
  await restoreCheckpoint(trainer, { ...structuredClone(checkpoint), tensors: trainer.layout.tensors })
  const { optimizer, optimizerAge } = await trainer.save()
  const saved = Object.entries(checkpoint.optimizer)
  return (
    optimizerAge === checkpoint.optimizerAge &&
    saved.some(([, { values }]) => values.some(Boolean)) &&
    saved.every(([name, { values }]) => isDeepStrictEqual(optimizer[name]?.values, values))
  )
}
