import { dirname, resolve } from 'node:path'
import type { OpenedCheckpoint } from '../checkpoint/open-checkpoint.ts'
import { readBaseline } from '../records/report-files.ts'
import { runId } from '../specification/run-id.ts'

/** The system message that this site trained with. Checkpoints are passed on, so it is kept in the run directory around them. */
export async function storedSystemMessage({
  path,
  specification,
}: Pick<OpenedCheckpoint, 'path' | 'specification'>): Promise<string | undefined> {
  return (await readBaseline(dirname(dirname(resolve(path))), runId(specification)))?.systemMessage
}
