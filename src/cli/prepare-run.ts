import { dirname } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { identifyFiles } from '../peer/identify-files.ts'
import type { RunOrigin } from '../peer/model-files/own-models.ts'
import { checkOwnData, type OwnData } from '../peer/settle-run.ts'
import { dataFiles } from '../peer/specification/data-files.ts'
import { locateFiles } from '../peer/specification/locate-files.ts'
import { isSettled, type RunSpecification } from '../peer/specification/schema.ts'
import type { CommandContext } from './command.ts'
import { fetchModels } from './fetch-models.ts'
import { showTokenising } from './progress/tokenising.ts'

/** Does the slow work that comes before a run has an id, with its progress on the terminal: downloads, and counting examples for `epochs`. */
export async function prepareRun(
  context: CommandContext,
  given: RunSpecification,
  origin: RunOrigin,
  options: OwnData,
): Promise<{ identified: RunSpecification; files: OwnData }> {
  const located = locateFiles(given, { ...origin, data: options.data }, context.output)
  const files = {
    data: isDeepStrictEqual(dataFiles(located), dataFiles(given)) ? options.data : dataFiles(located),
    validation: options.validation,
    tokenizerFolder: tokenizerFile(located) === tokenizerFile(given) ? undefined : dirname(origin.path!),
  }
  await checkOwnData(given, files)
  const fetched = await fetchModels(context, given, { ...origin, located })
  if (isSettled(fetched)) return { identified: fetched, files }
  const identified = await showTokenising(context.output, onProgress =>
    identifyFiles(fetched, files.tokenizerFolder ?? '.', context.signal, { ...files, onProgress }),
  )
  return { identified, files }
}

const tokenizerFile = ({ data }: RunSpecification): string | undefined =>
  data.kind === 'text' && data.tokenizer.kind === 'file' ? data.tokenizer.file : undefined
