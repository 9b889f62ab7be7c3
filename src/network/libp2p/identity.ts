import { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey, peerIdFromString } from '@libp2p/peer-id'
import { MurmurError, messageOf } from '../../core/errors.ts'
import { addKeyFile, readKeyFile, replaceKeyFile } from './key-file.ts'

/**
 * Loads a peer's Ed25519 key from a file, which is made at the first start. The file is readable by its owner alone.
 * @throws MurmurError `STORAGE_FAILED` if it can neither be read nor made, or is no key
 */
export async function loadIdentity(path: string): Promise<PrivateKey> {
  try {
    const stored = await readKeyFile(path)
    if (stored) return requireKey(stored)
    const key = await generateKeyPair('Ed25519')
    await addKeyFile(path, privateKeyToProtobuf(key))
    return key
  } catch (error) {
    throw failed(path, error)
  }
}

/**
 * Replaces the key in a file with a new one.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function replaceIdentity(path: string): Promise<PrivateKey> {
  const key = await generateKeyPair('Ed25519')
  await replaceKeyFile(path, privateKeyToProtobuf(key)).catch(error => {
    throw failed(path, error)
  })
  return key
}

export function peerIdOf(key: PrivateKey): string {
  return peerIdFromPrivateKey(key).toString()
}

export async function temporaryIdentity(): Promise<PrivateKey> {
  return await generateKeyPair('Ed25519')
}

/** Signs with the key in a file. @throws MurmurError `STORAGE_FAILED` */
export async function signAs(path: string, data: Uint8Array): Promise<Uint8Array> {
  return await (await loadIdentity(path)).sign(data)
}

/** Whether the peer of this id has signed the data. */
export async function isSignedBy(peer: string, data: Uint8Array, signature: Uint8Array): Promise<boolean> {
  try {
    return (await peerIdFromString(peer).publicKey?.verify(data, signature)) ?? false
  } catch {
    return false // no peer id, or no signature
  }
}

function requireKey(bytes: Uint8Array): PrivateKey {
  const key = parseKey(bytes)
  if (key?.type !== 'Ed25519') throw new Error(`expected an Ed25519 private key of libp2p, got ${key?.type ?? 'none'}`)
  return key
}

function parseKey(bytes: Uint8Array): PrivateKey | undefined {
  try {
    return privateKeyFromProtobuf(bytes)
  } catch {
    return undefined // its errors name only positions in bytes
  }
}

function failed(path: string, cause: unknown): MurmurError {
  const reason = messageOf(cause)
  return new MurmurError({
    code: 'STORAGE_FAILED',
    message: `Could not use the identity file ${path}: ${reason}`,
    details: { path },
    cause,
  })
}
