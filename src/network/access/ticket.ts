import { concatBytes, randomBytes } from '@noble/hashes/utils.js'
import { decodeBase64Url, encodeBase64Url } from '../../core/bytes/base64.ts'
import { deriveKey } from '../../core/bytes/derive-key.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { MurmurError } from '../../core/errors.ts'
import { requireVersion } from '../../core/stored-formats.ts'
import type { PeerId } from '../transport.ts'
import { isSignedBy, KEY_BYTES, SIGNATURE_BYTES, SigningKey } from './signatures.ts'

/**
 * What lets a peer into a private run: the run's key signed it. It is for one peer, or for everybody who knows its secret. The
 * secret stays in the invitation: a peer shows others only a credential made with it (`credential.ts`), which no other peer can use.
 */
export interface Ticket {
  run: string
  /** The run's public key, by which members recognise each other. */
  runKey: Uint8Array
  /** When the ticket expires, in seconds since the Unix epoch; 0 for never. */
  expires: number
  /** The secret that the ticket's holders share; undefined if the ticket is for one peer. */
  secret?: Uint8Array
  /** For a ticket with a secret: how many sites had been removed when it was issued. The next removal closes it. @default 0 */
  generation?: number
  signature: Uint8Array
}

export const HEAD_BYTES = 5

/** Builds the header of a ticket or credential: a byte that says what follows, and the time of expiry. */
export function headOf(kind: number, expires: number): Uint8Array {
  const head = new DataView(new ArrayBuffer(HEAD_BYTES))
  head.setUint8(0, kind)
  head.setUint32(1, expires)
  return new Uint8Array(head.buffer)
}

export function expiryIn({ buffer, byteOffset }: Uint8Array): number {
  return new DataView(buffer, byteOffset).getUint32(1)
}

export const GENERATION_BYTES = 2

/** Encodes a generation, with which a ticket or credential ends. The first one takes no bytes. */
export const tailOf = (generation = 0): Uint8Array =>
  new Uint8Array(generation > 0 ? [generation >> 8, generation] : [])

export const generationIn = ([high = 0, low = 0]: Uint8Array): number => (high << 8) | low

const KINDS = { forOne: 1, forAll: 2, afterRemoval: 3 }
const SECRET_BYTES = 16
const LENGTHS = {
  [KINDS.forOne]: HEAD_BYTES + KEY_BYTES + SIGNATURE_BYTES,
  [KINDS.forAll]: HEAD_BYTES + KEY_BYTES + SIGNATURE_BYTES + SECRET_BYTES,
  [KINDS.afterRemoval]: HEAD_BYTES + KEY_BYTES + SIGNATURE_BYTES + SECRET_BYTES + GENERATION_BYTES,
}

/** Issues a ticket that admits everybody who knows its secret. The same secret makes the same ticket. */
export function ticketForAll(
  key: SigningKey,
  run: string,
  expires = 0,
  generation = 0,
  secret: Uint8Array = randomBytes(SECRET_BYTES),
): Ticket {
  const holder = holderOf(holderKey(secret).publicKey, generation)
  const signature = key.sign(statement(run, expires, holder))
  return { run, runKey: key.publicKey, expires, secret, ...(generation > 0 && { generation }), signature }
}

/** Issues a ticket that admits only one peer. */
export function ticketForOne(key: SigningKey, run: string, peer: PeerId, expires = 0): Ticket {
  return { run, runKey: key.publicKey, expires, signature: key.sign(statement(run, expires, peer)) }
}

/** The key by which a peer proves that it knows a ticket's secret. */
export function holderKey(secret: Uint8Array): SigningKey {
  return new SigningKey(deriveKey(secret, 'murmuration ticket', KEY_BYTES))
}

export function holderOf(publicKey: Uint8Array, generation = 0): string {
  return `key ${encodeBase64Url(publicKey)}${generation > 0 ? ` ${generation}` : ''}`
}

/** What the run's key signs. */
export function statement(run: string, expires: number, holder: string): string {
  return `murmuration ticket 1\n${run}\n${expires}\n${holder}`
}

/** Names a ticket, so that it can be revoked. */
export function serialOf({ signature }: Pick<Ticket, 'signature'>): string {
  return sha256Of(signature).slice(0, 12)
}

/** Encodes a ticket as the text that follows the run's id in an invitation: 156 or 159 characters, or 135 for one peer. */
export function encodeTicket({ runKey, expires, secret, generation, signature }: Ticket): string {
  const head = headOf(generation ? KINDS.afterRemoval : secret ? KINDS.forAll : KINDS.forOne, expires)
  return encodeBase64Url(concatBytes(head, runKey, signature, secret ?? new Uint8Array(), tailOf(generation)))
}

/** @throws MurmurError `INVITATION_MALFORMED` if a character is missing or wrong */
export function decodeTicket(text: string, run: string): Ticket {
  // Later versions begin with `v2-` and so on. The first begins with `A`, so that no single typo looks like them.
  requireVersion('ticket', 'The invitation', Number(/^v(\d+)-/.exec(text)?.[1]))
  const kind = /^[\w-]{4,}$/.test(text) ? decodeBase64Url(text.slice(0, 4))[0]! : 0
  const expected = LENGTHS[kind]
  if (expected === undefined) throw malformed('has a wrong character')
  const characters = Math.ceil((expected * 4) / 3)
  if (text.length !== characters) {
    throw malformed(`is incomplete: expected ${characters} characters after the dot, got ${text.length}`)
  }
  const bytes = decodeBase64Url(text)
  const at = HEAD_BYTES + KEY_BYTES
  const end = at + SIGNATURE_BYTES + SECRET_BYTES
  const ticket = {
    run,
    expires: expiryIn(bytes),
    runKey: bytes.subarray(HEAD_BYTES, at),
    signature: bytes.subarray(at, at + SIGNATURE_BYTES),
    ...(kind !== KINDS.forOne && { secret: bytes.subarray(at + SIGNATURE_BYTES, end) }),
    ...(kind === KINDS.afterRemoval && { generation: generationIn(bytes.subarray(end)) }),
  }
  // The signature of a ticket for one peer is checked once it is known who this peer is.
  if (ticket.secret && !isFor(ticket, holderOf(holderKey(ticket.secret).publicKey, ticket.generation))) {
    throw malformed('has a wrong character, or belongs to another run id')
  }
  return ticket
}

function isFor({ run, runKey, expires, signature }: Ticket, holder: string): boolean {
  return isSignedBy(runKey, statement(run, expires, holder), signature)
}

/**
 * Ensures that this peer can use the ticket.
 * @param date milliseconds since the Unix epoch
 * @throws MurmurError `NOT_ADMITTED`
 */
export function requireUsable(ticket: Ticket, peer: PeerId, date: number): void {
  if (!ticket.secret && !isFor(ticket, peer)) {
    throw notAdmitted(`The invitation is for another peer, or a character is wrong: this peer is ${peer}`)
  }
  if (isExpired(ticket, date)) {
    const [end, now] = [ticket.expires * 1000, date].map(ms => new Date(ms).toISOString().replace(/\.\d+/, ''))
    throw notAdmitted(`The invitation expired at ${end}; the clock of this machine shows ${now}`)
  }
}

/** Seconds by which clocks may differ. */
const CLOCK_SKEW = 60

export function isExpired({ expires }: Pick<Ticket, 'expires'>, date: number): boolean {
  return expires > 0 && date > (expires + CLOCK_SKEW) * 1000
}

export function notAdmitted(message: string, details: Record<string, unknown> = {}): MurmurError {
  return new MurmurError({ code: 'NOT_ADMITTED', message, details })
}

function malformed(what: string): MurmurError {
  return new MurmurError({
    code: 'INVITATION_MALFORMED',
    message: `The invitation ${what}: copy the whole invitation again`,
  })
}
