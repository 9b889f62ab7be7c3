import { join } from 'node:path'
import { copyTensors } from '../../../compute/replica/named-tensors.ts'
import type { Trainer } from '../../../compute/trainer/trainer.ts'
import { isErrorCode } from '../../../core/errors.ts'
import { type Telemetry, warn } from '../../../core/events/telemetry.ts'
import { localStateSources, readHistory } from '../../../run/checkpoint/ancestors.ts'
import { listCheckpoints, stateFolderOf } from '../../../run/checkpoint/checkpoint.ts'
import { isTrainedExpert, readExpert } from '../../../run/checkpoint/expert-file.ts'
import { missingExpertText } from '../../../run/checkpoint/missing-expert.ts'
import { hasFinished, readRound } from '../../../run/checkpoint/stored-rounds.ts'
import { runId } from '../../../run/specification/run-id.ts'
import type { SwarmMemberInit } from '../../member/swarm-member.ts'
import type { RunRole } from './run-role.ts'

type Place = Pick<RunRole, 'specification' | 'directory' | 'weights' | 'continues'>

/**
 * Gives the trainer the site's pinned expert, a second LoRA that only this site trains: that of the checkpoint which it
 * resumes, of `--weights`, or of an earlier round. A site that has none, such as a late joiner, goes on with the
 * trainer's new one.
 */
export async function restoreExpert(
  { expert, layout: { tensors } }: Pick<Trainer, 'expert' | 'layout'>,
  place: Place,
  resumed: SwarmMemberInit['resumed'],
  telemetry: Telemetry,
): Promise<void> {
  if (!expert) return
  const { specification, weights, continues } = place
  if (weights?.expert && !resumed) {
    const state = await expert.read('now')
    copyTensors(weights.expert, { tensors, values: state.parameters })
    return await expert.write(state)
  }
  const passOver = (error: unknown): undefined => {
    if (!isErrorCode(error, 'CHECKPOINT_INVALID')) throw error
    warn(telemetry, 'checkpoint-damaged', error)
  }
  for await (const checkpoint of earlierCheckpoints(place, resumed?.step)) {
    const stored = await readExpert(stateFolderOf(checkpoint), tensors).catch(passOver)
    if (!stored) continue
    // Another run's optimizer state is reset: it may have another optimizer, and a new round resets the shared
    // adapter's too.
    return await expert.write(stored.runId === runId(specification) ? stored : { ...stored, optimizerAge: 0 })
  }
  // No expert is expected after a swarm's snapshot, which names no hosts, or from an earlier run, which may have had
  // none.
  if (resumed?.hosts && resumed.step > 0 && !continues)
    warn(telemetry, 'local-state-missing', "No expert lies beside this site's checkpoints, so it begins a new one")
}

/** Yields the checkpoints whose expert would suit the model that the site starts from, the best first. */
async function* earlierCheckpoints({ specification, directory }: Place, resumedStep = -1): AsyncGenerator<string> {
  const { root, checkpoints } = directory.paths
  for (const { name, step } of await listCheckpoints(checkpoints))
    if (step <= resumedStep) yield join(checkpoints, name)
  for (const kept of localStateSources(specification, await readHistory(root)))
    if (kept.directory !== root) yield kept.delivered!
}

/** Warns if a site leaves a finished run with an expert that has made no step, as after fetching the final model. */
export async function warnOfUntrainedExpert(
  { expert, layout }: Pick<Trainer, 'expert' | 'layout'>,
  { directory }: Pick<Place, 'directory'>,
  telemetry: Telemetry,
): Promise<void> {
  const round = expert && (await readRound(directory.paths.root))
  if (round && hasFinished(round) && !isTrainedExpert(layout.tensors, await expert.read('now')))
    warn(telemetry, 'local-state-missing', await missingExpertText(round.checkpoint))
}
