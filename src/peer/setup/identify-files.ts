import { identifyModels } from '../model-files/identify-models.ts'
import { ModelCache } from '../model-files/model-cache.ts'
import { requireTokens } from '../model-files/require-tokens.ts'
import { type OwnData, settleRun } from '../progress/settle-run.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { identifyTokenizer } from './run-tokenizer.ts'

/**
 * The specification with the hashes of the files that this user names in it, which all peers of the run need: models and a tokenizer.
 * @param directory what relative paths are relative to
 * @throws MurmurError see `identifyModels`, `identifyTokenizer`, `requireTokens`
 */
export async function identifyContents(
  given: RunSpecification,
  directory: string,
  signal: AbortSignal,
): Promise<RunSpecification> {
  const cache = new ModelCache()
  const specification = await identifyTokenizer(await identifyModels(given, directory, cache, signal), directory)
  await requireTokens(specification, directory, cache)
  return specification
}

/** The same with all else that names a run and depends on those files. @throws MurmurError see `identifyContents`, `settleRun` */
export async function identifyFiles(
  given: RunSpecification,
  directory: string,
  signal: AbortSignal,
  own: OwnData = {},
): Promise<RunSpecification> {
  return await settleRun(await identifyContents(given, directory, signal), { ...own, signal })
}
