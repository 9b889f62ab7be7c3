import { dirname, resolve } from 'node:path'
import type { SitePrompt } from '../../compute/data/examples/site-prompt.ts'
import type { OpenedCheckpoint } from '../checkpoint/open-checkpoint.ts'
import { readBaseline } from '../records/report-files.ts'
import { runId } from '../specification/run-id.ts'

/** The system message and variables that this site trained with. Checkpoints are passed on, so the run directory around them keeps these. */
export async function storedSitePrompt({
  path,
  specification,
}: Pick<OpenedCheckpoint, 'path' | 'specification'>): Promise<SitePrompt> {
  const baseline = await readBaseline(dirname(dirname(resolve(path))), runId(specification))
  return { systemMessage: baseline?.systemMessage, promptTraits: baseline?.promptTraits }
}
