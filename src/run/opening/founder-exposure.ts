import { relative } from 'node:path'
import { marksOfGguf } from '../../pretrained/gguf/open-gguf.ts'
import { cachedModelPath } from '../model-files/cached-model-path.ts'
import type { ExposedModel, Exposure } from '../own-data/consent-gate.ts'
import { detailsInFiles, detailsInSettings, modelsIn } from '../own-data/find-exposed.ts'
import type { SiteData } from '../own-data/site-data.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { Opening } from './decide-opening.ts'
import type { StartRequest } from './read-directory.ts'

interface FounderStart {
  request: StartRequest
  /** The run's settings with this machine's paths. */
  local: RunSpecification
  files: SiteData
}

/**
 * Gathers what the other sites would get from a founder: its settings, its models, and what those learn from its files.
 * @returns undefined for a run that trains alone
 * @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID`, `RECORD_INVALID`
 */
export async function founderExposure(
  opening: Opening,
  start: FounderStart,
  signal: AbortSignal,
): Promise<Exposure | undefined> {
  const { request, local, files } = start
  const { sharedWith: audience, fingerprint, weights } = request
  if (audience === 'nobody') return undefined
  const isOptional = request.from === undefined
  const models: ExposedModel[] = (await modelsIn(...sourcesOf(opening))).map(model => ({ ...model, isOptional }))
  // A run that goes on from a stored model ignores the weights, which a repeated command still names.
  if (models.length === 0 && weights?.sharedWith)
    models.push({ name: relative('.', weights.path) || '.', sharedWith: weights.sharedWith })
  return {
    audience,
    inFiles: fingerprint ? await detailsInFiles(local.data, files, signal) : [],
    inSettings: await detailsInSettings(opening.specification, files),
    models: [...models, ...(await markedModels(local))],
  }
}

/** Returns the directories whose models a run goes on from. The last round's is offered until the next has finished. */
function sourcesOf(opening: Opening): string[] {
  if (opening.kind === 'round')
    return opening.isMoved || !opening.start ? [] : [opening.start.directory, opening.last.directory]
  if (opening.kind === 'extend') return [opening.last.directory]
  return opening.kind === 'resume' ? [opening.directory] : []
}

/** Returns the base and teacher, which every joiner fetches, if they were exported from a run that was not public. */
export async function markedModels(run: RunSpecification): Promise<ExposedModel[]> {
  const models: ExposedModel[] = []
  for (const { file } of frozenModels(run)) {
    const { sharedWith } = await marksOfGguf(await cachedModelPath(file))
    if (sharedWith) models.push({ name: file.file, sharedWith, hash: file.sha256 })
  }
  return models
}
