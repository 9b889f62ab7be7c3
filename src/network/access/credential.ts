import { concatBytes } from '@noble/hashes/utils.js'
import type { PeerId } from '../transport.ts'
import { isSignedBy, KEY_BYTES, SIGNATURE_BYTES } from './signatures.ts'
import {
  expiryIn,
  GENERATION_BYTES,
  generationIn,
  HEAD_BYTES,
  headOf,
  holderKey,
  holderOf,
  serialOf,
  statement,
  type Ticket,
  tailOf,
} from './ticket.ts'

/**
 * Shows that a peer has a ticket, and that the ticket is this peer's: everybody may see it, and nobody else can use it. For a ticket
 * whose secret several know, the key made of that secret signs the peer's id.
 */
interface Credential {
  expires: number
  /** The ticket's signature, made by the run's key. */
  signature: Uint8Array
  holder?: { key: Uint8Array; signature: Uint8Array; generation: number }
}

const SHORT = HEAD_BYTES + SIGNATURE_BYTES
const LONG = SHORT + KEY_BYTES + SIGNATURE_BYTES

/** Derives from a ticket the credential that this peer shows to others. */
export function makeCredential({ run, expires, secret, generation, signature }: Ticket, peer: PeerId): Uint8Array {
  const tail = tailOf(generation)
  const head = headOf(secret ? LONG + tail.length : SHORT, expires)
  if (!secret) return concatBytes(head, signature)
  const key = holderKey(secret)
  return concatBytes(head, signature, key.publicKey, key.sign(claim(run, peer)), tail)
}

/** Length of the credential that bytes begin with; undefined if they begin with none. */
export function credentialLength(bytes: Uint8Array): number | undefined {
  const [length = 0] = bytes
  return [SHORT, LONG, LONG + GENERATION_BYTES].includes(length) && bytes.length >= length ? length : undefined
}

/** What a valid credential says about its ticket. */
export interface Admitted {
  expires: number
  serial: string
  /** Absent if the ticket is for this peer alone. */
  generation?: number
}

/** Returns what a ticket's credentials say about it. */
export function admittedBy(ticket: Ticket): Admitted {
  const { expires, secret, generation = 0 } = ticket
  return { expires, serial: serialOf(ticket), ...(secret && { generation }) }
}

/**
 * Checks that a credential was made by this peer with a ticket of the run. Expiry and revocation are not checked.
 * @returns undefined if the credential is invalid
 */
export function checkCredential(
  bytes: Uint8Array,
  { run, runKey }: Pick<Ticket, 'run' | 'runKey'>,
  peer: PeerId,
): Admitted | undefined {
  if (credentialLength(bytes) !== bytes.length) return undefined
  const { expires, signature, holder } = decode(bytes)
  const name = holder ? holderOf(holder.key, holder.generation) : peer
  if (!isSignedBy(runKey, statement(run, expires, name), signature)) return undefined
  if (holder && !isSignedBy(holder.key, claim(run, peer), holder.signature)) return undefined
  return { expires, serial: serialOf({ signature }), ...(holder && { generation: holder.generation }) }
}

function decode(bytes: Uint8Array): Credential {
  const credential = { expires: expiryIn(bytes), signature: bytes.subarray(HEAD_BYTES, SHORT) }
  if (bytes.length === SHORT) return credential
  const end = SHORT + KEY_BYTES
  const holder = { key: bytes.subarray(SHORT, end), signature: bytes.subarray(end, LONG) }
  return { ...credential, holder: { ...holder, generation: generationIn(bytes.subarray(LONG)) } }
}

function claim(run: string, peer: PeerId): string {
  return `murmuration peer 1\n${run}\n${peer}`
}
