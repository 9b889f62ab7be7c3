import { createCipheriv, createPublicKey, diffieHellman, generateKeyPairSync, hkdfSync } from 'node:crypto'
import { MurmurError } from '../../core/errors.ts'
import { remember } from '../../core/math/remember.ts'
import type { Clock } from '../../core/time/clock.ts'
import { addWords } from './words.ts'

export const PUBLIC_KEY_BYTES = 32

const ZEROS = new Uint8Array(64 * 1024)
const BYTES_PER_TURN = 256 * ZEROS.length
const MOST_REMEMBERED = 1024

/**
 * Pairwise masks (Bonawitz et al. 2017): of each two members, one adds a key stream and the other subtracts it. A pair agrees its secret
 * once, by X25519. Nothing is stored or secret-shared, so no mask can be opened when a member drops out.
 */
export class Masks {
  readonly #keys = generateKeyPairSync('x25519')
  readonly publicKey: Uint8Array = Buffer.from(this.#keys.publicKey.export({ format: 'jwk' }).x!, 'base64url')
  readonly #secrets = new Map<string, Buffer>()
  readonly #clock: Pick<Clock, 'turn'>

  constructor(clock: Pick<Clock, 'turn'>) {
    this.#clock = clock
  }

  /**
   * Adds or subtracts the mask that this site shares with the owner of a key.
   * @param context bytes that distinguish this sum, and must never repeat
   * @throws MurmurError `MESSAGE_INVALID` if `theirKey` is no key
   */
  async add(words: Int32Array, theirKey: Uint8Array, context: Uint8Array, sign: 1 | -1): Promise<void> {
    const key = hkdfSync('sha256', this.#secretWith(theirKey), context, 'murmuration secure sum', 32)
    const cipher = createCipheriv('aes-256-ctr', new Uint8Array(key), ZEROS.subarray(0, 16))
    for (let at = 0; at < words.byteLength; at += ZEROS.length) {
      addWords(words, at, cipher.update(ZEROS.subarray(0, words.byteLength - at)), sign)
      if (at > 0 && at % BYTES_PER_TURN === 0) await this.#clock.turn()
    }
  }

  #secretWith(theirKey: Uint8Array): Buffer {
    const x = Buffer.from(theirKey).toString('base64url')
    if (!this.#secrets.has(x)) remember(this.#secrets, x, this.#agree(x), MOST_REMEMBERED)
    return this.#secrets.get(x)!
  }

  #agree(x: string): Buffer {
    try {
      const publicKey = createPublicKey({ key: { kty: 'OKP', crv: 'X25519', x }, format: 'jwk' })
      return diffieHellman({ privateKey: this.#keys.privateKey, publicKey })
    } catch (cause) {
      throw new MurmurError({ code: 'MESSAGE_INVALID', message: 'Expected a public key of X25519', cause })
    }
  }
}
