import { readFile } from 'node:fs/promises'
import { sha256Of } from '../../core/sha256.ts'
import { readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { decodeTensorList, encodeTensorList, listPath, type TensorList } from './tensor-list.ts'

/**
 * Returns a founder's model as it was described when the run in its directory began, so that the run's id stays the
 * same. A script may draw its fixed tensors anew at each start, or edit its chat template. Earlier releases described
 * no tokenizer, or not even tensor roles, and sampled frozen tensors that are never used. A model that differs in any
 * other way is returned as it is.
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
  const tensors = own.tensors.map(({ role: _, ...tensor }) => tensor)
  const constants = { ...stored?.constants, ...own.constants }
  const founded = { ...own, constants, fixed: Object.fromEntries(fixed), chatTemplate: stored?.chatTemplate }
  const descriptions = [
    founded,
    { ...founded, tokens: undefined },
    { ...founded, tensors, fixed: undefined, labels: undefined, features: undefined, tokens: undefined },
  ]
  return descriptions.find(model => sha256Of(encodeTensorList(model)) === sha256) ?? own
}
