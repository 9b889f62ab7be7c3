import { createPrivateKey, createPublicKey, type KeyObject, randomBytes, sign, verify } from 'node:crypto'

// Ed25519 (RFC 8032) with keys as bare bytes, which an invitation has room for.

export const KEY_BYTES = 32
export const SIGNATURE_BYTES = 64

/** What comes before the seed in a PKCS #8 private key (RFC 8410). */
const PRIVATE_KEY_HEAD = Buffer.from('302e020100300506032b657004220420', 'hex')

/** An Ed25519 key pair that signs texts, such as a run's key. */
export class SigningKey {
  readonly seed: Uint8Array
  readonly publicKey: Uint8Array
  readonly #private: KeyObject

  /** @param seed 32 bytes that nobody else knows */
  constructor(seed: Uint8Array = randomBytes(KEY_BYTES)) {
    this.seed = seed
    this.#private = createPrivateKey({ key: Buffer.concat([PRIVATE_KEY_HEAD, seed]), format: 'der', type: 'pkcs8' })
    this.publicKey = Buffer.from(createPublicKey(this.#private).export({ format: 'jwk' }).x!, 'base64url')
  }

  sign(text: string): Uint8Array {
    return sign(null, Buffer.from(text), this.#private)
  }
}

/** Whether the owner of the key signed the text. Whatever the bytes are, it does not throw. */
export function isSignedBy(publicKey: Uint8Array, text: string, signature: Uint8Array): boolean {
  try {
    const x = Buffer.from(publicKey).toString('base64url')
    const key = createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' })
    return verify(null, Buffer.from(text), key, signature)
  } catch {
    return false // no point of the curve
  }
}
