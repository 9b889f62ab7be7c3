import { scanDetails } from '../../compute/data/documents/open-documents.ts'
import type { DistinctDetail } from '../../compute/data/personal/distinct-details.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import type { Question } from '../../core/question.ts'
import type { Invitation } from '../../run/access/invitation.ts'
import { openQuestions } from '../../run/own-data/consent-gate.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { JoinSettings } from '../api/page-protocol.ts'

/**
 * Returns what a volunteer must be asked before its page joins with files of its own.
 * @param data the run's data settings, so that the scan reads the very records that training will read
 * @throws MurmurError `DATA_INVALID`; the signal's reason
 */
export async function fileQuestions(
  { files, redacts, acceptsExposure }: Pick<JoinSettings, 'files' | 'redacts' | 'acceptsExposure'>,
  { ticket }: Pick<Invitation, 'ticket'>,
  data: RunSpecification['data'],
  signal: AbortSignal,
): Promise<Question[]> {
  const inFiles = redacts === undefined ? await detailsIn(files, data, signal) : []
  return openQuestions(
    { audience: ticket ? 'invited' : 'anyone', inFiles, ways: ticket ? [] : ['public'] },
    { acceptExposure: acceptsExposure },
  )
}

async function detailsIn(
  files: readonly File[],
  data: RunSpecification['data'],
  signal: AbortSignal,
): Promise<DistinctDetail[]> {
  const settings = { ...(data.kind === 'text' && data), redaction: { replace: false } }
  const found = await findTextFiles({ paths: [], files, directory: '' }, settings)
  return await scanDetails(found, settings, { directory: '', signal })
}
