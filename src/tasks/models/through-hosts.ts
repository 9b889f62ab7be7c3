import { requireContext } from '../../compute/decoder/open-generator.ts'
import type { TokenGenerator } from '../../compute/generate/token-generator.ts'
import { type BorrowStagesComponents, borrowStages } from '../../peer/answering/borrow-stages.ts'
import { openFirstStage, type StageInit } from '../../pretrained/blocks/open-stage.ts'
import { layersOf, type StagedModel } from '../../pretrained/blocks/staged-model.ts'
import { promptWarning } from '../../run/adapters/trained-chat.ts'
import type { OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { openHeldStage } from '../../run/model-files/held-stage.ts'
import type { TaskContext } from '../context.ts'
import { shortPeer } from '../format.ts'
import type { BorrowOptions } from '../options.ts'
import { showFetching } from '../show-progress.ts'
import { EXPOSURE, visitLenders } from './borrow-layers.ts'
import { notAtSite } from './staged-run.ts'

export type HostsOptions = BorrowOptions &
  Pick<StageInit, 'backend' | 'threads' | 'strict' | 'weights' | 'builtInWeights'>

/**
 * Opens the first pipeline stage of a run, which is the one that a site holds.
 * @param path the run's path as the user named it, for messages
 * @throws MurmurError `USAGE` for a later stage; see `openHeldStage`
 */
export async function openSiteStage(
  { output }: TaskContext,
  path: string,
  checkpoint: OpenedCheckpoint,
): Promise<StagedModel> {
  const model = await openHeldStage(checkpoint)
  if (model.own !== model.stages[0]) throw notAtSite(path, model.own.name)
  const differs = promptWarning('The chat template', model.chat)
  if (differs) output.warn(differs.message)
  return model
}

/**
 * Opens a generator that computes the first stage here and the others at the hosts of `--borrow`. Closing it also leaves the hosts.
 * @throws MurmurError see `visitLenders`, `borrowStages` and `openFirstStage`
 */
export async function generateThroughHosts(
  command: TaskContext,
  model: StagedModel,
  { borrow = [], backend, threads, strict, weights, builtInWeights }: HostsOptions,
  { context, sequences = 1 }: Pick<StageInit, 'context' | 'sequences'>,
): Promise<{ generator: TokenGenerator; weights: string; checkLenders(): boolean }> {
  const { output, clock, signal } = command
  requireContext(context ?? 0, model.model.context)
  await using resources = new AsyncDisposableStack()
  const components = { clock, lenders: await visitLenders(borrow, resources), onHost: hostNotes(command) }
  // The hosts are reached first, so that a missing one is reported before the slow loading of the first stage.
  const later = await borrowStages(components, model, { sequences, context }, resources, signal)
  output.warn(EXPOSURE)
  const init = { backend, threads, strict, weights, builtInWeights, context, sequences }
  const opened = await showFetching(command, shown => openFirstStage(model, later, { ...init, ...shown }))
  const hosts = resources.move()
  const close = opened.generator.close.bind(opened.generator)
  // Both close at once: a pass that waits for a host ends only when the connection to that host does.
  opened.generator.close = async () => void (await Promise.all([close(), hosts.disposeAsync()]))
  return { ...opened, checkLenders: later.checkLender }
}

function hostNotes({ output }: TaskContext): BorrowStagesComponents['onHost'] {
  const hosts = new Map<string, string>()
  return ({ name, range, trained }, loan) => {
    const before = hosts.get(name)
    hosts.set(name, loan.peer)
    if (before === loan.peer) return
    const host = shortPeer(loan.peer)
    if (before) output.warn(`${host} has taken over ${name} from ${shortPeer(before)}`)
    else output.line(`${host} computes ${name}, layers ${layersOf(range)}`)
    if (trained && trained !== loan.trained)
      output.warn(`${host} has another checkpoint of ${name} than the run's result names, so answers may differ`)
  }
}
