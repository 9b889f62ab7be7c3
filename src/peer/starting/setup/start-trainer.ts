import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { PrivacyOptions } from '../../../compute/privacy/privacy-settings.ts'
import { createOwnRouter } from '../../../compute/trainer/open-run.ts'
import type { PeerTrainer } from '../../../compute/trainer/trainer.ts'
import { type Telemetry, warn } from '../../../core/events/telemetry.ts'
import { answerNeeded } from '../../../core/question.ts'
import { systemClock } from '../../../core/time/clock.ts'
import type { Transport } from '../../../network/transport.ts'
import { versionNear } from '../../../run/checkpoint/checkpoint.ts'
import { storeFormerShards } from '../../../run/checkpoint/collected-shards.ts'
import { spentInEarlierRounds } from '../../../run/checkpoint/privacy-file.ts'
import type { RunDirectory } from '../../../run/checkpoint/run-directory.ts'
import { type TrainerMachine, type TrainerRole, trainerConfig } from '../../../run/model/trainer-settings.ts'
import { confirmData } from '../../../run/opening/confirm-data.ts'
import { noteDetails } from '../../../run/own-data/note-details.ts'
import { runId } from '../../../run/specification/run-id.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import type { ExternalTrainer } from '../../external/external-trainer.ts'
import { openExternal, serveAdapterList } from '../../external/open-external.ts'
import type { SwarmMemberInit } from '../../member/swarm-member.ts'
import { openRunModels } from '../../transfer/models/run-models.ts'
import { watchBase } from '../../transfer/models/watch-base.ts'
import { takePartition } from '../joining/take-partition.ts'
import { restoreExpert } from './first-expert.ts'
import { loadWeights, resume } from './first-state.ts'
import { openTrainer } from './open-trainer.ts'
import type { RunPeerInit, RunRole } from './run-role.ts'

interface PartitionRole {
  specification: RunSpecification
  directory: RunDirectory
  transport: Transport
  telemetry: Telemetry
  /** The partition of the data to train on. @default negotiated with the other peers */
  partition?: number | undefined
  /** The index of the stage or slice that the peer hosts. Only the first reads data. */
  part?: number | undefined
  quorum?: number | undefined
}

/**
 * Returns the partition of the data that this session trains on: that of the last session, unless the swarm needs
 * another more. It stays claimed until `resources` are disposed of.
 */
async function claimPartition(
  { specification, directory, partition, part, quorum = 1, ...components }: PartitionRole,
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<number> {
  const over = new AbortController()
  resources.defer(() => over.abort())
  const path = join(directory.paths.root, 'partition.txt')
  const count = specification.data.partitions
  const last = Number.parseInt(await readFile(path, 'utf8').catch(() => ''), 10) // only a preference
  const preferred = last >= 0 && last < count ? last : undefined
  const fixed = part ? null : partition
  const chosen = await takePartition(
    { ...components, clock: systemClock },
    { run: runId(specification), count, fixed, preferred, expectsOthers: quorum > 1 },
    AbortSignal.any([signal, over.signal]),
  )
  if (fixed === undefined && count > 1) {
    await writeFile(path, `${chosen}\n`).catch(error => warn(components.telemetry, 'partition-not-stored', error))
  }
  return chosen
}

/**
 * Asks before a site begins to spend its privacy budget on a run that will learn little: no later run gets it back.
 * @param warning what the trainer has found wrong with the noise, if anything
 * @throws MurmurError `ANSWER_NEEDED`
 */
function confirmNoise(warning: string | undefined, privacy: PrivacyOptions | undefined): void {
  if (!warning || privacy?.signal === 0) return
  const settings = Object.entries({ ...privacy, signal: 0 }).filter(([, value]) => value !== undefined)
  throw answerNeeded({
    situation: `${warning}.`,
    question: 'Spend the privacy budget all the same?',
    flag: `--privacy ${settings.map(pair => pair.join('=')).join(',')}`,
  })
}

interface StartedTrainer extends Pick<SwarmMemberInit, 'resumed'>, Pick<TrainerRole, 'experts'> {
  trainer: PeerTrainer
}

/** Opens the built-in trainer with its data and base, and gives it the checkpoint or the first weights. */
export async function startBuiltIn(
  peer: RunRole & Pick<TrainerRole, 'tokenizer'>,
  init: RunPeerInit & Parameters<typeof trainerConfig>[1],
  { telemetry, resources }: { telemetry: Telemetry; resources: AsyncDisposableStack },
  signal: AbortSignal,
): Promise<StartedTrainer> {
  const { specification, directory, transport, tokenizer } = peer
  const partition = await claimPartition({ ...peer, telemetry, quorum: init.quorum }, resources, signal)
  const known = () => [...(peer.introducer ? [peer.introducer] : []), ...transport.connected()]
  const places = { transport, candidates: known, paths: directory.paths, telemetry }
  const role = {
    ...peer,
    partition,
    earlierPrivacy: init.privacy && (await spentInEarlierRounds(directory.paths)),
    models: await openRunModels({ ...places, part: peer.part }, specification, signal),
  }
  const base = role.models?.base
  if (base && 'tensors' in base) resources.use(watchBase(base, telemetry))
  const experts = await ownExperts(role, init, signal)
  const config = trainerConfig({ ...role, experts }, init)
  const trainer = await openTrainer(config, telemetry, signal)
  resources.defer(() => trainer.close())
  await serveAdapterList(peer, trainer)
  const resumed = await resume(trainer, directory, runId(specification), telemetry)
  // A site that has trained on these files was asked before its first step, and goes on as it read them.
  if (!resumed?.step || peer.dataWarning) {
    const { omissions, dataWarnings: warnings } = trainer.description
    confirmData({ omissions, warnings }, config.data)
  }
  const hasTrained = Boolean(resumed?.step || peer.continues)
  if (!hasTrained && !role.earlierPrivacy?.length) confirmNoise(trainer.description.privacyWarning, init.privacy)
  await storeFormerShards(directory.paths, specification, trainer, resumed?.hosts)
  if (peer.weights) await loadWeights(peer.weights, trainer, resumed !== undefined, telemetry)
  await restoreExpert(trainer, peer, resumed, telemetry)
  signal.throwIfAborted()
  const { dataShare, details } = trainer.description
  const history = { specification, steps: resumed?.step ?? 0, continues: peer.continues !== undefined }
  await noteDetails({ directory: directory.paths.root, config, details, ...history }, telemetry)
  await init.onReady?.({ partition, dataShare, resumedStep: resumed?.step, trainer, tokenizer, transport, telemetry })
  return { trainer, resumed, experts }
}

/** Connects a user's own loop, which may bring the progress of its own checkpoint. */
export async function startExternal(
  external: ExternalTrainer,
  peer: RunRole,
  telemetry: Telemetry,
  signal: AbortSignal,
): Promise<StartedTrainer> {
  const trainer = await openExternal(external, peer, telemetry, signal)
  const { progress } = external
  if (!progress)
    return { trainer, resumed: await resume(trainer, peer.directory, runId(peer.specification), telemetry) }
  telemetry.record({
    type: 'state',
    state: 'starting',
    detail: `resuming from step ${progress.step}`,
    resumed: progress,
  })
  const modelVersion = await versionNear(peer.directory.paths.checkpoints, runId(peer.specification), progress.step)
  return { trainer, resumed: { ...progress, ...(modelVersion && { progress: { sites: [], modelVersion } }) } }
}

/** Returns the role's experts. With `--own-text`, their router also knows this peer's text as a cluster of its own. */
async function ownExperts(
  role: TrainerRole,
  machine: TrainerMachine,
  signal: AbortSignal,
): Promise<TrainerRole['experts']> {
  const { experts } = role
  if (!experts?.ownText) return experts
  const own = { router: experts.router, expert: experts.hosted[0]! }
  return { ...experts, router: await createOwnRouter(trainerConfig(role, machine), own, signal) }
}
