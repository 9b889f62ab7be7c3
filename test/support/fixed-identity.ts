import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { generateKeyPairFromSeed, privateKeyToProtobuf } from '@libp2p/crypto/keys'

/**
 * Gives a run directory the identity that belongs to a name. A peer's id seeds the order of its batches, so with a new
 * identity a short run learns something else each time.
 */
export async function fixIdentity(directory: string, name: string): Promise<void> {
  const key = await generateKeyPairFromSeed('Ed25519', Buffer.from(name.padEnd(32)))
  await mkdir(directory, { recursive: true })
  await writeFile(join(directory, 'identity.key'), privateKeyToProtobuf(key), { mode: 0o600 })
}
