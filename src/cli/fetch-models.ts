import type { RunOrigin } from '../run/model-files/own-models.ts'
import type { RunSpecification } from '../run/specification/schema.ts'
import type { TaskContext } from './task-context.ts'

/**
 * Returns a model's local path, after downloading it if necessary. This is `findModel` with progress on the terminal.
 */
export async function modelPath(context: TaskContext, model: string, { isStart = false } = {}): Promise<string> {
  const { findModel } = await import('../run/model-files/find-model.ts')
  const { showFetching } = await import('./progress/fetching.ts')
  return await showFetching(context, init => findModel(model, { ...init, isStart }))
}

/** Fetches the models that a specification names. This is `fetchOwnModels` with progress on the terminal. */
export async function fetchModels(
  context: TaskContext,
  given: RunSpecification,
  origin: RunOrigin,
): Promise<RunSpecification> {
  const { fetchOwnModels } = await import('../run/model-files/own-models.ts')
  const { showFetching } = await import('./progress/fetching.ts')
  return await showFetching(context, init => fetchOwnModels(given, origin, init))
}
