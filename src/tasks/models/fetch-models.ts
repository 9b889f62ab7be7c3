import type { FetchShards } from '../../run/checkpoint/complete-model.ts'
import type { RunOrigin } from '../../run/model-files/own-models.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { TaskContext } from '../context.ts'

/**
 * Returns a model's local path, after downloading it if necessary. This is `findModel` with progress on the terminal.
 */
export async function modelPath(context: TaskContext, model: string, { isStart = false } = {}): Promise<string> {
  const { findModel } = await import('../../run/model-files/find-model.ts')
  const { showFetching } = await import('../show-progress.ts')
  return await showFetching(context, init => findModel(model, { ...init, isStart }))
}

/** Fetches the models that a specification names. This is `fetchOwnModels` with progress on the terminal. */
export async function fetchModels(
  context: TaskContext,
  given: RunSpecification,
  origin: RunOrigin,
): Promise<RunSpecification> {
  const { fetchOwnModels } = await import('../../run/model-files/own-models.ts')
  const { showFetching } = await import('../show-progress.ts')
  return await showFetching(context, init => fetchOwnModels(given, origin, init))
}

/**
 * Fetches the shards that a checkpoint lacks from a swarm, without joining it. libp2p is imported only then, because
 * most commands that use a checkpoint do without it.
 */
export const fetchShards: FetchShards = async (invitation, wanted, signal) => {
  const [{ visit }, swarm] = await Promise.all([
    import('../../peer/observe.ts'),
    import('../../peer/starting/joining/fetch-shards.ts'),
  ])
  await swarm.fetchShards(visit, invitation, wanted, signal)
}
