import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { privateCache } from '../../core/cache-directory.ts'
import { discard } from '../../core/debug-log.ts'
import { isErrorCode } from '../../core/errors.ts'
import { replaceFile } from '../../core/replace-file.ts'
import { readIfPresent } from '../../core/storage.ts'
import { findRun } from '../../peer/connection/find-run.ts'
import { visit } from '../../peer/observe.ts'
import type { Invitation } from '../../run/access/invitation.ts'
import { parseCanonical } from '../../run/specification/canonical.ts'
import { canonicalSpecification, runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

const fileOf = (run: string): string => join(privateCache('described'), `${run}.json`)

/**
 * Returns the specification of an invitation's run, for a script that builds its model from it. It is fetched under a
 * new identity, which a closed invitation does not admit. A member's script must still resume, so the answer is cached.
 */
export async function describeRun(invitation: Invitation, signal: AbortSignal): Promise<RunSpecification> {
  const transport = await visit(invitation)
  try {
    const { specification } = await findRun(transport, invitation, signal)
    const path = fileOf(runId(specification))
    await mkdir(dirname(path), { recursive: true })
      .then(() => replaceFile(path, temporary => writeFile(temporary, canonicalSpecification(specification))))
      .catch(discard('caching the specification'))
    return specification
  } catch (error) {
    const cached = isErrorCode(error, 'NOT_ADMITTED') && invitation.run && (await readIfPresent(fileOf(invitation.run)))
    if (!cached) throw error
    return parseCanonical(cached)
  } finally {
    await transport.stop()
  }
}
