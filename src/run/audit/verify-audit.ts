import { createReadStream, existsSync } from 'node:fs'
import { MurmurError } from '../../core/errors.ts'
import { storageError } from '../../core/files/storage.ts'
import { parseStored } from '../../core/stored-formats.ts'
import { type AuditRecord, auditRecord, FIRST, hashOf, rotatedPath, signedBytes } from './audit-record.ts'

/** Whether a peer made a signature. */
export type VerifySignature = (peer: string, data: Uint8Array, signature: Uint8Array) => Promise<boolean>

export interface AuditEntry {
  /** The line number, counted from 1. */
  line: number
  record: AuditRecord
  /** The SHA-256 of the line: the head of the chain up to here. */
  hash: string
}

/**
 * Yields the records of an audit log, beginning with its rotated file. Each is checked before it is yielded.
 * @throws MurmurError `RECORD_INVALID` at the first line that does not follow the one before, or whose signature is not
 * its peer's; `STORAGE_FAILED`
 */
export async function* readAudit(path: string, verify: VerifySignature): AsyncGenerator<AuditEntry> {
  const rotated = rotatedPath(path)
  let last: AuditEntry | undefined
  if (existsSync(rotated)) for await (last of readFile(rotated, verify)) yield last
  for await (const entry of readFile(path, verify)) {
    if (last && entry.line === 1 && continuedBy(entry.record) !== last.hash)
      throw invalid(path, 1, `does not follow the last line of ${rotated}`)
    yield { ...entry, line: entry.line + (last?.line ?? 0) }
  }
}

const continuedBy = (record: AuditRecord): string | undefined =>
  record.type === 'session' ? record.continues : undefined

async function* readFile(path: string, verify: VerifySignature): AsyncGenerator<AuditEntry> {
  let previous = FIRST
  let peer: string | undefined
  let line = 0
  for await (const text of linesOf(path)) {
    line++
    const record = parse(text, path)
    if (!record) throw invalid(path, line, 'is not a valid record')
    if (record.previous !== previous) {
      throw invalid(path, line, 'does not follow the line before: one of them was changed, removed, added or moved')
    }
    if (record.type === 'session') peer = record.peer
    if (record.type === 'signature') {
      const signature = Buffer.from(record.signature, 'base64')
      const isTrue = record.peer === peer && (await verify(record.peer, signedBytes(previous), signature))
      if (!isTrue) throw invalid(path, line, `is not a valid signature of ${peer}`)
    }
    previous = hashOf(text)
    yield { line, record, hash: previous }
  }
}

export interface VerifiedAudit {
  records: number
  /** The line of the last record that a signature covers. Later ones prove nothing. */
  signed: number
  /** The ids of the peers that signed. */
  peers: string[]
  /** The SHA-256 of the last line. */
  head: string
  /** The head of earlier records that are no longer there. */
  continues?: string
}

/**
 * Checks a whole audit log.
 * @param known a head that was noted elsewhere: it must be in the chain, or else a tail was removed
 * @throws MurmurError as `readAudit`
 */
export async function verifyAudit(path: string, verify: VerifySignature, known?: string): Promise<VerifiedAudit> {
  const found: VerifiedAudit = { records: 0, signed: 0, peers: [], head: FIRST }
  const peers = new Set<string>()
  let hasKnown = known === undefined
  for await (const { line, record, hash } of readAudit(path, verify)) {
    if (record.type === 'signature') {
      found.signed = line
      peers.add(record.peer)
    }
    const continues = continuedBy(record)
    if (line === 1 && continues) found.continues = continues
    hasKnown ||= hash === known || continues === known
    found.records = line
    found.head = hash
  }
  if (found.records === 0) throw invalid(path, 1, 'is missing')
  if (!hasKnown && found.continues) {
    const message = `The audit log ${path} lacks the head ${known}: that is older than the records that are kept, or the log has been altered`
    throw new MurmurError({ code: 'RECORD_INVALID', message, details: { path } })
  }
  if (!hasKnown) throw invalid(path, found.records, `is the last one, but the chain once had the head ${known}`)
  return { ...found, peers: [...peers] }
}

function parse(text: string, path: string): AuditRecord | undefined {
  return auditRecord.safeParse(parseStored('audit', path, text)).data
}

async function* linesOf(path: string): AsyncGenerator<string> {
  try {
    let rest = ''
    for await (const chunk of createReadStream(path, { encoding: 'utf8' })) {
      const lines = `${rest}${chunk}`.split('\n')
      rest = lines.pop()!
      yield* lines
    }
    if (parse(rest, path)) yield rest // else a crash cut it short, and the next start removes it
  } catch (error) {
    throw storageError('read the audit log', path, error)
  }
}

function invalid(path: string, line: number, problem: string): MurmurError {
  const message = `The audit log ${path} has been altered: line ${line} ${problem}`
  return new MurmurError({ code: 'RECORD_INVALID', message, details: { path, line } })
}
