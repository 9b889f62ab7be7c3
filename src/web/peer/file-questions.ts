import { DistinctDetails } from '../../compute/data/personal/distinct-details.ts'
import { Redactor } from '../../compute/data/personal/redactor.ts'
import type { Question } from '../../core/question.ts'
import type { Invitation } from '../../run/access/invitation.ts'
import { openQuestions } from '../../run/own-data/consent-gate.ts'
import type { JoinSettings } from '../api/page-protocol.ts'

/** The bytes of a file that are read at a time. */
const PIECE = 1 << 20

/**
 * Returns what a volunteer must be asked before its page joins with files of its own.
 * @throws the signal's reason
 */
export async function fileQuestions(
  { files, acceptsExposure }: Pick<JoinSettings, 'files' | 'acceptsExposure'>,
  { ticket }: Pick<Invitation, 'ticket'>,
  signal: AbortSignal,
): Promise<Question[]> {
  const redactor = await Redactor.open({ replace: false })
  const details = new DistinctDetails()
  for (const file of files) {
    const pieces = redactor.pieces(textOf(file), detail => details.add(detail, { path: file.name, line: detail.line }))
    for await (const _ of pieces) signal.throwIfAborted()
  }
  return openQuestions(
    { audience: ticket ? 'invited' : 'anyone', inFiles: details.list(), ways: ticket ? [] : ['public'] },
    { keepsDetails: acceptsExposure, acceptExposure: acceptsExposure },
  )
}

async function* textOf(file: File): AsyncGenerator<string> {
  const decoder = new TextDecoder()
  for (let at = 0; at < file.size; at += PIECE)
    yield decoder.decode(await file.slice(at, at + PIECE).arrayBuffer(), { stream: true })
}
