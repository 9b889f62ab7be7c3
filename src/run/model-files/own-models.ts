import { dirname } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { hasHubPrefix } from '../../pretrained/hub/hub-name.ts'
import { locateModel } from '../../pretrained/locate-model.ts'
import type { FetchInit } from '../../pretrained/model-progress.ts'
import { isInRunDirectory, readRunSpecification, runPaths } from '../checkpoint/run-directory.ts'
import { withPinnedTokenizer } from '../migrations/model-folder.ts'
import { divisionOf } from '../specification/division.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import type { ModelFile } from '../specification/model-file-settings.ts'
import type { Override } from '../specification/overrides.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { cachedModelPath } from './cached-model-path.ts'
import { cacheModel } from './identify-models.ts'
import { ModelCache } from './model-cache.ts'
import { type ModelSource, type ModelSources, readSources } from './model-sources.ts'

/** Where a specification comes from, and where its run will be. */
export interface RunOrigin {
  /** The path of the specification's run.yaml. */
  path?: string | undefined
  /** What the command line has changed. */
  overrides?: readonly Override[]
  /** The run directory, which an earlier start may have used. */
  directory?: string
  /** The base of the checkpoint that the run begins with. */
  continued?: ModelFile | undefined
  /** The result of `locateFiles`. @default paths lead where they say */
  located?: RunSpecification
}

/**
 * Downloads and converts the models of a run that the user starts, and fills in their hashes.
 * @throws MurmurError `MODEL_MISSING` for a model that only a peer has named; see `cacheModel`
 */
export async function fetchOwnModels(
  given: RunSpecification,
  { path, overrides = [], directory, continued, located = given }: RunOrigin,
  init: FetchInit,
  cache = new ModelCache(),
): Promise<RunSpecification> {
  const specification = { ...given }
  const models = frozenModels(given)
  const stored = path !== undefined && isInRunDirectory(path) ? await readSources(dirname(path)) : undefined
  const earlier: ModelSources = directory === undefined ? {} : await readSources(directory)
  // A damaged run.yaml is reported when the directory is opened.
  const before =
    directory === undefined ? undefined : await readRunSpecification(runPaths(directory)).catch(() => undefined)
  for (const { key, file } of models) {
    const isOwn = !stored || overrides.some(override => sets(override, key, file))
    const named = { ...file, source: located[key]?.file }
    const model = isOwn ? resumed(named, earlier[key]) : await vouchedFor(file, stored[key], cache, path!)
    const pinned = [before?.[key], key === 'base' ? continued : undefined].flatMap(each => each?.sha256 || [])
    const division = key === 'base' ? divisionOf(given) : undefined
    Object.assign(specification, {
      [key]: { ...file, ...(await cacheModel(model, cache, { ...init, pinned, division })) },
    })
  }
  const { data } = located
  const tokenizer = data.kind === 'text' && data.tokenizer.kind === 'file' ? data.tokenizer.file : undefined
  if (tokenizer && !stored && frozenModels(located).every(({ file }) => file.file !== tokenizer))
    return await withPinnedTokenizer(specification, before, (await locateModel(tokenizer, init)).path)
  return specification
}

const sets = ({ key, value }: Override, model: string, { file }: ModelFile): boolean =>
  (key === model || key === `${model}.file`) && value.includes(file)

/**
 * Returns the source that a resumed run began with, so that it stays at that commit wherever the Hub's branch has
 * moved.
 */
function resumed(model: ModelFile, earlier: ModelSource | undefined): ModelFile {
  const isSame = earlier?.file === model.file && ['', earlier.sha256].includes(model.sha256)
  return isSame && hasHubPrefix(earlier.source) ? earlier : model
}

/**
 * Finds the source of a model that a stored run.yaml names. That file may be a peer's, so only the hash counts, not the
 * name.
 */
async function vouchedFor(
  model: ModelFile,
  own: ModelSource | undefined,
  cache: ModelCache,
  path: string,
): Promise<ModelSource> {
  if (own?.sha256 === model.sha256 || (own?.file === model.file && model.sha256 === '')) return own
  if (model.sha256 !== '') return { ...model, source: await cachedModelPath(model, cache) }
  throw new MurmurError({
    code: 'MODEL_MISSING',
    message: `${path} may come from another peer, so the model that it names is not opened: review it, then start a copy of it in another folder`,
    details: { path },
  })
}
