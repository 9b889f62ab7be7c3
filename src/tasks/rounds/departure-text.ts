import { readEnrolment } from '../../peer/rounds/enrolment.ts'
import { hasLeft } from '../../peer/sites/left-file.ts'
import { readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { runId } from '../../run/specification/run-id.ts'

/**
 * Returns what `murmur status` says after `murmur leave`. It is undefined if the site has not left, or has since joined
 * another run.
 */
export async function departureText(directory: string): Promise<string | undefined> {
  const paths = runPaths(directory)
  const enrolment = await readEnrolment(paths)
  const run = await readRunSpecification(paths)
  if (enrolment && hasLeft(directory, enrolment.group)) return 'This site has left all rounds for good.'
  return run && hasLeft(directory, runId(run)) ? 'This site has left the run for good.' : undefined
}
