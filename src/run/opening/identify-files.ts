import { identifyTokenizer } from '../model/run-tokenizer.ts'
import { identifyModels } from '../model-files/identify-models.ts'
import { ModelCache } from '../model-files/model-cache.ts'
import { requireTokens } from '../model-files/require-tokens.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { type OwnData, settleRun } from './settle-run.ts'

/**
 * Returns the specification with the hashes of the files that this user names in it, and that all peers of the run
 * need: models and a tokenizer.
 * @param directory the folder that relative paths start from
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

/**
 * Does what `identifyContents` does, and also fills in the settings that depend on those files and on the data.
 * @throws MurmurError see `identifyContents`, `settleRun`
 */
export async function identifyFiles(
  given: RunSpecification,
  directory: string,
  signal: AbortSignal,
  own: OwnData = {},
): Promise<RunSpecification> {
  return await settleRun(await identifyContents(given, directory, signal), { ...own, signal })
}
