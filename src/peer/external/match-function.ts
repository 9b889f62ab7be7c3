import type { ExternalModel } from './external-trainer.ts'
import { isClose, mismatch, shown } from './match-tensors.ts'

/** The relative difference up to which two settings agree: files may hold a number as float32. */
const TOLERANCE = 1e-6

const ownChoice = (name: string): string => `If it may differ, name it in local=["${name}"]`

/**
 * Checks what decides a model's output beside the tensors of its state: its settings and its unsaved tensors. Only
 * those that both sides name are compared, because versions of a library differ in which they have.
 * @throws MurmurError `MODEL_MISMATCH` with the first that differs
 */
export function requireSameFunction(run: ExternalModel, own: ExternalModel): void {
  const settings = new Map(Object.entries(run.settings ?? {}))
  for (const [name, found] of Object.entries(own.settings ?? {})) {
    const expected = settings.get(name)
    if (expected === undefined || found === expected) continue
    const areNumbers = typeof found === 'number' && typeof expected === 'number'
    if (areNumbers && Math.abs(found - expected) <= TOLERANCE * Math.abs(expected)) continue
    throw mismatch(name, `is ${shown(found)} here and ${shown(expected)} in the run. ${ownChoice(name)}`)
  }
  const tensors = new Map(Object.entries(run.unsaved ?? {}))
  for (const [name, { shape, sample }] of Object.entries(own.unsaved ?? {})) {
    const expected = tensors.get(name)
    // One of another shape may be the same table for longer inputs. The sites' final fingerprints decide that.
    if (expected?.shape.join() !== shape.join() || isClose(sample, expected.sample)) continue
    throw mismatch(
      name,
      `is in no state_dict, so it does not travel, and its values are not the run's: make it a persistent buffer, or build it alike at every site and every start. ${ownChoice(name)}`,
    )
  }
}
