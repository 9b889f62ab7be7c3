import { join } from 'node:path'
import type { ExpertMoment } from '../../compute/replica/site-expert.ts'
import type { PeerTrainer, SiteState, Trainer } from '../../compute/trainer/trainer.ts'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import { canonicalSpecification, runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { latestCheckpoint, latestPaged, stateFolderOf, writeCheckpoint } from './checkpoint.ts'
import type { StoreOf } from './checkpoint-store.ts'
import { readExpert, writeExpert } from './expert-file.ts'
import { bareState, type ModelState } from './model-state.ts'
import type { RunDirectory } from './run-directory.ts'
import { shardLayouts } from './shard-layouts.ts'
import { clearFor, SiteStateFolders } from './site-state.ts'

interface StoreInit {
  directory: RunDirectory
  specification: RunSpecification
  experts?: { router: Uint8Array } | undefined
}

/**
 * Returns the store that writes a peer's checkpoints into its run directory, together with its best model, its outer
 * optimizer's state and the site's pinned expert.
 */
export function checkpointStore(
  trainer: PeerTrainer & Pick<Trainer, 'expert'>,
  { directory, specification, experts }: StoreInit,
  telemetry: Telemetry,
): StoreOf<ModelState> {
  const { keep } = specification.checkpoint
  const constant = {
    tensors: trainer.layout.tensors,
    runId: runId(specification),
    specification: canonicalSpecification(specification),
    router: experts?.router,
  }
  // The host of a split model may have held other shards in an earlier session.
  const expected = shardLayouts(trainer, specification).length > 0 ? { runId: constant.runId } : constant
  const outerFolder = join(directory.paths.root, 'outer')
  const foldersOf = (state?: SiteState) => state && new SiteStateFolders(state, directory.paths.root, telemetry)
  const siteState = foldersOf(trainer.siteState)
  const { expert } = trainer
  const expertState: SiteState | undefined = expert && {
    save: async folder => await writeExpert(folder, await expert.read('now'), { ...constant, step: 0 }),
    async load(folder) {
      const stored = await readExpert(folder, constant.tensors)
      // A rollback resets the shared adapter's optimizer too.
      if (stored) await expert.write({ ...stored, optimizerAge: 0 })
    },
  }
  /** Writes the site's expert. Call it before writing the checkpoint, so that no crash leaves one without it. */
  const keepExpert = async (name: string, step: number, moment: ExpertMoment): Promise<void> => {
    if (!expert) return
    const state = await expert.read(moment)
    const checkpoint = await clearFor(join(directory.paths.root, name), step)
    await writeExpert(stateFolderOf(checkpoint), state, { ...constant, step })
  }
  return {
    isPaged: true,
    kept: {
      siteState: siteState ?? foldersOf(expertState),
      async writeBest(state, isFinal) {
        const moment = state.progress?.scored?.isStart ? 'first' : 'scored'
        await keepExpert('best', state.step, isFinal ? 'now' : moment)
        const { path } = await writeCheckpoint(
          join(directory.paths.root, 'best'),
          { ...constant, ...state, ...bareState(state.step) },
          { keep: 1, replacesNewer: true },
        )
        await siteState?.storeCandidate(path)
      },
      read: async which => (await latestPaged(join(directory.paths.root, which), expected))?.state,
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
      await keepExpert(folder, state.step, 'now')
      const written = await writeCheckpoint(
        join(directory.paths.root, folder),
        { ...constant, tokens: 0, ...state },
        { keep: 1, replacesNewer: true },
      )
      await siteState?.saveBeside(written.path)
      return written
    },
    async write({ replacesNewer, ...state }) {
      await keepExpert('checkpoints', state.step, 'saved')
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
