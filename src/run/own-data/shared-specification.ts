import { basename, dirname, resolve } from 'node:path'
import { type DataContent, ownPlaceholder, shippedText } from '../../compute/data/paths/placeholders.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import { MurmurError } from '../../core/errors.ts'
import { hasHubPrefix } from '../../pretrained/hub/hub-name.ts'
import { hubNameOf } from '../../pretrained/locate-model.ts'
import { ModelCache } from '../model-files/model-cache.ts'
import { notedSource, noteSource } from '../model-files/model-sources.ts'
import { bringsOwnData, dataFiles } from '../specification/data-files.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import type { ModelFile } from '../specification/model-file-settings.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { isAnswer, type SiteData, withReading } from './site-data.ts'

/** The runs that a start may resume or continue. Their paths are known to their members, and part of their ids. */
export interface RunHistory {
  runs: readonly RunSpecification[]
  /** The run that trained on the same data. */
  sameData?: RunSpecification | undefined
}

/**
 * Returns a user's specification as all members get it, without the paths of this machine.
 * @param local the user's specification with the hashes of its files, by which members know them
 */
export async function sharedSpecification(
  local: RunSpecification,
  own: SiteData = {},
  history: RunHistory = { runs: [] },
): Promise<RunSpecification> {
  const names = new Map(history.runs.flatMap(fileNames).map(name => [name, name]))
  const shared = { ...local, data: await sharedData(local, own, history) }
  const earlier = history.runs.flatMap(run => frozenModels(run).map(({ file }) => file))
  for (const { key, file } of frozenModels(local)) {
    names.set(file.file, names.get(file.file) ?? (await sharedModelName(file, earlier)))
    Object.assign(shared, { [key]: { ...file, file: names.get(file.file) } })
  }
  const { data, model } = shared
  if (data.kind === 'text' && data.tokenizer.kind === 'file') {
    const { file } = data.tokenizer
    const name = names.get(file) ?? (dirname(file) === '.' || hubNameOf(file) ? file : 'tokenizer.json')
    shared.data = { ...data, tokenizer: { ...data.tokenizer, file: name } }
  }
  if (model.kind === 'module' && dirname(model.module) !== '.')
    shared.model = { ...model, module: names.get(model.module) ?? basename(model.module) }
  return shared
}

function fileNames(specification: RunSpecification): string[] {
  const { data, model } = specification
  return [
    ...frozenModels(specification).map(({ file }) => file.file),
    ...(data.kind === 'text' && data.tokenizer.kind === 'file' ? [data.tokenizer.file] : []),
    ...(model.kind === 'module' ? [model.module] : []),
  ]
}

/**
 * Returns the name by which members know a model: its Hub name, or the last segment of its path. The run directory
 * later finds the model's source under that name.
 * @param earlier the models of the runs that this one may continue. One that has since been moved keeps its name.
 */
async function sharedModelName(model: ModelFile, earlier: readonly ModelFile[]): Promise<string> {
  const cache = new ModelCache()
  const source = await notedSource(cache, model)
  const known = earlier.findLast(({ sha256 }) => sha256 === model.sha256)?.file
  if (!known && (source ? hasHubPrefix(source) : hubNameOf(model.file))) return model.file
  const file = known ?? basename(resolve(model.file))
  if (source) await noteSource(cache, { ...model, file, source })
  return file
}

async function sharedData(
  local: RunSpecification,
  own: SiteData,
  { sameData }: RunHistory,
): Promise<RunSpecification['data']> {
  const data = withoutOwnKeys(local.data)
  const paths = own.data ?? dataFiles(local)
  const isShipped = [...paths, ...dataFiles(local)].every(path => path === shippedText)
  if (sameData ? !bringsOwnData(sameData) : isShipped) return data
  const name = sameData ? dataFiles(sameData)[0]! : ownPlaceholder(await contentOf(local, paths, own))
  if (data.kind === 'text') return { ...data, paths: [name] }
  const { labels: _, ...images } = data
  return { ...images, images: name }
}

/**
 * Drops the founder's `columns`, since another site's tables may have a header, or their columns in another order. Its
 * answers go too: each site gives its own.
 */
function withoutOwnKeys(data: RunSpecification['data']): RunSpecification['data'] {
  const shared = Object.entries(data).filter(([key]) => key !== 'columns' && !isAnswer(key))
  return Object.fromEntries(shared) as RunSpecification['data']
}

async function contentOf(
  { data, base }: RunSpecification,
  paths: readonly string[],
  { reading }: SiteData,
): Promise<DataContent> {
  if (data.kind !== 'text') return 'images'
  try {
    return (await findTextFiles({ paths, directory: process.cwd() }, withReading(data, reading))).content
  } catch (error) {
    if (!(error instanceof MurmurError)) throw error
    // `invite` and the host of a later stage need no data. A trainer that does reports the problem.
    return base ? 'examples' : 'documents'
  }
}
