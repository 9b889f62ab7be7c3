import { readFile, writeFile } from 'node:fs/promises'
import { decodeBase64, decodeBase64Url, encodeBase64 } from '../../core/bytes/base64.ts'
import { deriveKey } from '../../core/bytes/derive-key.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { MurmurError } from '../../core/errors.ts'
import { saveFile } from '../../core/files/replace-file.ts'
import { failedTo, isErrno, readIfPresent, storageError } from '../../core/files/storage.ts'
import { checkTag, parseStored } from '../../core/stored-formats.ts'
import {
  excludedBy,
  generationOf,
  type Revocations,
  revocationsSchema,
  revoke,
} from '../../network/access/revocations.ts'
import { KEY_BYTES, SigningKey } from '../../network/access/signatures.ts'
import { serialOf, type Ticket, ticketForAll } from '../../network/access/ticket.ts'
import type { RunPaths } from '../checkpoint/run-directory.ts'

/**
 * Reads the key that signs a private run's invitations; undefined if the directory has none. Only peers that started
 * the run have it, and only its owner may read the file.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function readRunKey({ runKey: path }: RunPaths): Promise<SigningKey | undefined> {
  try {
    const seed = decodeBase64(checkTag('key', path, await readFile(path, 'utf8')).trim())
    if (seed.length === KEY_BYTES) return new SigningKey(seed)
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return undefined
    throw storageError('read the key of the run', path, error)
  }
  throw new MurmurError({ code: 'STORAGE_FAILED', message: `Expected the key of a run in ${path}`, details: { path } })
}

/**
 * Returns the run's key, and stores it at the first start.
 * @param shared the key that all peers of a cluster were given, in base64. @default a random one
 * @throws MurmurError `STORAGE_FAILED`, `USAGE`
 */
export async function openRunKey(paths: RunPaths, shared?: string): Promise<SigningKey> {
  const key = new SigningKey(shared === undefined ? undefined : parseRunKey(shared))
  const known = await readRunKey(paths)
  if (known && shared !== undefined && encodeBase64(known.seed) !== encodeBase64(key.seed)) {
    const message = `The given run key differs from ${paths.runKey}: use that key, or delete the file, which voids its invitations`
    throw new MurmurError({ code: 'USAGE', message, details: { path: paths.runKey } })
  }
  if (known) return known
  await writeFile(paths.runKey, `${encodeBase64(key.seed)}\n`, { mode: 0o600, flag: 'wx' }).catch(
    failedTo('write the key of the run', paths.runKey),
  )
  return key
}

export function parseRunKey(text: string): Uint8Array {
  if (/^[\w+/-]{43}=?$/.test(text)) return decodeBase64Url(text)
  const message = `Expected a run key of ${KEY_BYTES} bytes in base64, as \`openssl rand -base64 32\` prints, got ${text.length} characters`
  throw new MurmurError({ code: 'USAGE', message })
}

/**
 * Returns the id of a mesh of peers that only answer each other's requests. They train nothing together, so there is no
 * specification to take a run id from.
 */
export function meshId(key: SigningKey): string {
  return sha256Of('murmuration mesh', key.publicKey).slice(0, 32)
}

/**
 * Returns the id of the group of sites that have enrolled for all rounds of a key. It is hashed with another label than
 * `meshId`, so that a mesh's ticket admits nobody to the group.
 */
export function groupId(publicKey: Uint8Array): string {
  return sha256Of('murmuration rounds', publicKey).slice(0, 32)
}

/** Returns the ticket of the invitation that a run shows. It is the same after every start, until it is revoked or closed. */
export function shownTicket(key: SigningKey, run: string, revoked: readonly string[] = []): Ticket {
  const generation = generationOf(revoked)
  // Credentials show a ticket's signature, so a removed site must not know the next ticket's secret.
  const label = generation > 0 ? `invitation after ${generation}` : 'invitation'
  for (let number = 1; ; number++) {
    const secret = deriveKey(key.seed, `${label} ${number}`, 16, run)
    const ticket = ticketForAll(key, run, 0, generation, secret)
    if (!revoked.includes(serialOf(ticket))) return ticket
  }
}

/**
 * Reads the signed list of peers and tickets that the run no longer admits; undefined if there is none. A damaged
 * list is refused, because it would otherwise admit everybody again.
 * @throws MurmurError `RECORD_INVALID`, `STORAGE_FAILED`
 */
export async function readRevocations({ revocations: path }: RunPaths): Promise<Revocations | undefined> {
  const text = await readIfPresent(path)
  if (text === undefined) return undefined
  const { data } = revocationsSchema.safeParse(parseStored('revocations', path, text.replace(/^\uFEFF/, '')))
  if (data) return data
  const message = `${path} is damaged: copy it from another site, or delete it and revoke again whom the run must not admit`
  throw new MurmurError({ code: 'RECORD_INVALID', message, details: { path } })
}

/**
 * Carries the exclusions of one round's runs, and those in `more`, over to the next run. A list is valid for one run
 * only, so it is signed anew, with the first directory's key.
 */
export async function inheritRevocations(
  from: readonly RunPaths[],
  to: RunPaths,
  run: string,
  more: readonly string[] = [],
): Promise<void> {
  const [first, ...others] = [...(await Promise.all(from.map(readRevocations))).flatMap(excludedBy), ...more]
  const key = first && (await readRunKey(from[0]!))
  if (key) await saveRevocations(to, revoke(key, run, others, first))
}

/** Replaces the run directory's list of revocations. @throws MurmurError `STORAGE_FAILED` */
export async function saveRevocations({ revocations: path }: RunPaths, list: Revocations): Promise<void> {
  await saveFile(path, JSON.stringify(list))
}
