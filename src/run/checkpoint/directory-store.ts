import { join } from 'node:path'
import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import { type Telemetry, warn } from '../../core/telemetry.ts'
import { canonicalSpecification, runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { latestCheckpoint, latestPaged, writeCheckpoint } from './checkpoint.ts'
import type { StoreOf } from './checkpoint-store.ts'
import { bareState, type ModelState } from './model-state.ts'
import type { RunDirectory } from './run-directory.ts'
import { SiteStateFolders } from './site-state.ts'

interface StoreInit {
  directory: RunDirectory
  specification: RunSpecification
  experts?: { router: Uint8Array } | undefined
  isFinalSigned?: boolean
}

/** A peer's checkpoints in its run directory. */
export function checkpointStore(
  trainer: PeerTrainer,
  { directory, specification, experts, isFinalSigned }: StoreInit,
  telemetry: Telemetry,
): StoreOf<ModelState> {
  const { keep } = specification.checkpoint
  const constant = {
    tensors: trainer.layout.tensors,
    runId: runId(specification),
    specification: canonicalSpecification(specification),
    router: experts?.router,
  }
  const outerFolder = join(directory.paths.root, 'outer')
  const siteState = trainer.siteState && new SiteStateFolders(trainer.siteState, directory.paths.root, telemetry)
  return {
    isPaged: true,
    kept: {
      siteState,
      isFinalSigned,
      async writeBest(state) {
        const { path } = await writeCheckpoint(
          join(directory.paths.root, 'best'),
          { ...constant, ...state, ...bareState(state.step) },
          { keep: 1, replacesNewer: true },
        )
        await siteState?.keepCandidate(path)
      },
      read: async which => (await latestPaged(join(directory.paths.root, which), constant))?.state,
    },
    outer: {
      async write({ phi, velocity, age }, step) {
        if (age === 0) return
        const tensors = [{ name: 'outer', shape: [phi.length] }]
        const state = {
          tensors,
          parameters: phi,
          optimizer: { ...(velocity.length > 0 && { velocity: { tensors, values: velocity } }) },
          optimizerAge: age,
        }
        await writeCheckpoint(
          outerFolder,
          { ...constant, ...bareState(step), ...state, tokens: 0 },
          { keep: 1, replacesNewer: true },
        )
      },
      async read() {
        const found = await latestCheckpoint(outerFolder, { runId: constant.runId }).catch((error: unknown) =>
          warn(telemetry, 'checkpoint-damaged', error),
        )
        if (!found) return undefined
        const {
          parameters: phi,
          optimizer: { velocity },
          optimizerAge: age,
          step,
        } = found.state
        return { phi, velocity: velocity?.values ?? new Float32Array(), age, step }
      },
    },
    async writeAside(state, folder) {
      const written = await writeCheckpoint(
        join(directory.paths.root, folder),
        { ...constant, tokens: 0, ...state },
        { keep: 1, replacesNewer: true },
      )
      await siteState?.saveBeside(written.path)
      return written
    },
    async write({ replacesNewer, ...state }) {
      const { problems, ...written } = await writeCheckpoint(
        directory.paths.checkpoints,
        { ...constant, ...state },
        { keep, replacesNewer },
      )
      for (const { message } of problems) warn(telemetry, 'checkpoint-kept', message)
      return written
    },
  }
}
