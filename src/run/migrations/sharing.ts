import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { readIfPresent } from '../../core/files/storage.ts'
import { parseJson } from '../../core/parse-json.ts'
import { isMapping } from '../../core/settings/merge.ts'
import type { RunPaths } from '../checkpoint/run-directory.ts'
import { readRound } from '../checkpoint/stored-rounds.ts'
import { type DataRecord, readDataRecord } from '../own-data/data-record.ts'
import { dataFiles } from '../specification/data-files.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'

/**
 * Infers who may get a model whose directory has no sharing.json, which releases up to 0.9.0 did not write. A peer left
 * invitations or members, and `murmur train` only events. A snapshot has neither, and came from a swarm.
 */
export async function formerSharing(
  { root, events, invitations, identity, runKey }: RunPaths,
  specification: RunSpecification,
): Promise<'nobody' | 'invited' | 'anyone'> {
  const wasPeer = existsSync(join(root, 'members.txt')) || Boolean(await readIfPresent(invitations))
  const isPublic = existsSync(identity) && !existsSync(runKey) && !existsSync(join(root, 'terms.json'))
  if (wasPeer) return isPublic ? 'anyone' : 'invited'
  if (specification.model.kind === 'external' || !existsSync(events)) return 'invited'
  const hasOwnData = dataFiles(specification).length > 0 || (await hasBroughtData(root, specification))
  return hasOwnData || specification.parent ? 'nobody' : 'anyone'
}

/**
 * Whether a site has taken part in a run with data of its own. Releases up to 0.9.0 asked nobody before they exposed
 * that, so the terms of such a site count as agreeing to it.
 */
export async function hasBroughtData(root: string, specification: RunSpecification): Promise<boolean> {
  const record = await readDataRecord(root, runId(specification))
  return record !== undefined && (record.data !== undefined || specification.model.kind === 'external')
}

/**
 * Whether a site has already trained on these very files among others, under a `--no-redact` of release 0.10.0, which
 * did not store what it covered.
 */
export async function hasSharedFiles(root: string, fingerprint: DataRecord['fingerprint']): Promise<boolean> {
  const present = await readRound(root)
  const record = present && (await readDataRecord(root, present.run))
  if (!fingerprint || record?.reading?.redaction?.replace !== false) return false
  const audience = parseJson((await readIfPresent(join(root, 'sharing.json'))) ?? '')
  return (
    record.fingerprint?.content === fingerprint.content && !(isMapping(audience) && audience.sharedWith === 'nobody')
  )
}
