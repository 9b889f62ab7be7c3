import { identifyFiles } from '../peer/identify-files.ts'
import type { RunOrigin } from '../peer/model-files/own-models.ts'
import { checkOwnData, type OwnData } from '../peer/settle-run.ts'
import { isSettled, type RunSpecification } from '../peer/specification/schema.ts'
import type { CommandContext } from './command.ts'
import { fetchModels } from './fetch-models.ts'
import { showTokenising } from './progress/tokenising.ts'

/** Does the slow work that comes before a run has an id, with its progress on the terminal: downloads, and counting examples for `epochs`. */
export async function prepareRun(
  context: CommandContext,
  given: RunSpecification,
  origin: RunOrigin,
  { data, validation }: OwnData,
): Promise<RunSpecification> {
  await checkOwnData(given, { data, validation })
  const fetched = await fetchModels(context, given, origin)
  if (isSettled(fetched)) return fetched
  return await showTokenising(context.output, onProgress =>
    identifyFiles(fetched, '.', context.signal, { data, validation, onProgress }),
  )
}
