import { readFile } from 'node:fs/promises'
import { readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { earlierDescriptions } from '../../run/migrations/tensor-list.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { ExternalModel } from './external-trainer.ts'
import { requireSameFunction } from './match-function.ts'
import { decodeTensorList, listPath, pinnedTensorList, type TensorList } from './tensor-list.ts'

/**
 * Returns a founder's model as it was described when the run in its directory began, so that the run's id stays the
 * same. A script may draw its fixed tensors anew at each start, edit its chat template, or get a newer library. A model that differs in
 * its tensors is returned as it is.
 * @throws MurmurError `MODEL_MISMATCH` if it has the run's tensors, but computes something else with them
 */
export async function asFounded<Model extends TensorList>(own: Model, directory: string): Promise<Model> {
  const paths = runPaths(directory)
  const specification = await readRunSpecification(paths)
  if (specification?.model.kind !== 'external') return own
  const { sha256 } = specification.model
  const path = listPath(paths.root, specification)
  const content = await readFile(path).catch(() => undefined) // Without it, only `own` can match the run's hash.
  const stored = (content && decodeTensorList(content, path)) || undefined
  const fixed = Object.entries(own.fixed ?? {}).map(([name, tensor]) => {
    const first = stored?.fixed?.[name]
    return [name, first?.data !== undefined && first.shape.join() === tensor.shape.join() ? first : tensor] as const
  })
  const { chatTemplate, settings, unsaved } = stored ?? { ...own, chatTemplate: undefined }
  const founded = { ...own, fixed: Object.fromEntries(fixed), chatTemplate, settings, unsaved }
  const found = [founded, ...earlierDescriptions(founded, stored)].find(model => pinnedTensorList(model, sha256))
  if (found) requireSameFunction(found, own)
  return found ?? own
}

/** Names a loop's model by the hash that the directory's runs pin for it, so that they count as runs of this model. */
export function withPinnedModel(
  given: RunSpecification,
  own: ExternalModel,
  stored: readonly RunSpecification[],
): RunSpecification {
  const isOfOwn = ({ model }: RunSpecification): boolean =>
    model.kind === 'external' && pinnedTensorList(own, model.sha256) !== undefined
  const run = isOfOwn(given) ? stored.findLast(isOfOwn) : undefined
  return run ? { ...given, model: run.model } : given
}
