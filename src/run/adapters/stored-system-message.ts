import { dirname, resolve } from 'node:path'
import type { SitePrompt } from '../../compute/data/examples/site-prompt.ts'
import type { OpenedCheckpoint } from '../checkpoint/open-checkpoint.ts'
import { readBaseline } from '../records/report-files.ts'
import { runId } from '../specification/run-id.ts'

/**
 * Reads the system message and template variables that this site trained with. Checkpoints are passed on to others, so
 * these are stored in the run directory around them instead.
 */
export async function storedSitePrompt({
  path,
  specification,
}: Pick<OpenedCheckpoint, 'path' | 'specification'>): Promise<SitePrompt> {
  const baseline = await readBaseline(dirname(dirname(resolve(path))), runId(specification))
  return { systemMessage: baseline?.systemMessage, promptTraits: baseline?.promptTraits }
}
