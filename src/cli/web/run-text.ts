import { shippedText } from '../../compute/data/shipped-text.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { TextFile } from '../../web/server/text-routes.ts'

/**
 * Returns the files that browser peers may train on: what ships with murmur, and this user's files only with
 * `isShared`.
 * @param own the paths of this peer's data, if it is not where the run names it
 * @throws MurmurError `CORPUS_MISSING`
 */
export async function runText(
  { data }: Pick<RunSpecification, 'data'>,
  { own, isShared = false }: { own?: readonly string[]; isShared?: boolean },
): Promise<readonly TextFile[] | undefined> {
  if (data.kind !== 'text') return undefined
  const paths = own ?? data.paths
  if (!isShared && paths.some(path => path !== shippedText)) return undefined
  return (await findTextFiles({ paths, directory: process.cwd() }, data)).files
}
