import { promisify } from 'node:util'
import * as zlib from 'node:zlib'
import { sha256Of } from '../../core/bytes/sha256.ts'

export type Encoding = 'identity' | 'gzip' | 'br'

const compressBrotli = promisify(zlib.brotliCompress)
const compressGzip = promisify(zlib.gzip)
const decompressBrotli = promisify(zlib.brotliDecompress)

/** Quality 9 takes eight times as long, for 7% fewer bytes of WebAssembly. */
const QUALITY = { params: { [zlib.constants.BROTLI_PARAM_QUALITY]: 5, [zlib.constants.BROTLI_PARAM_LGWIN]: 24 } }

/** Compresses a file for browsers, and for the published package. */
export const brotli = (bytes: Uint8Array): Promise<Uint8Array> => compressBrotli(bytes, QUALITY)

export interface PackedFileInit {
  type: string
  /** The encoding in which the file is stored. */
  encoding: Extract<Encoding, 'identity' | 'br'>
  read(): Promise<Uint8Array>
}

/** A file's bytes in one encoding. */
export interface Packed {
  bytes: Uint8Array
  /** SHA-256 of the bytes, in hexadecimal digits. */
  sha256: string
}

/**
 * A file for browsers, in the encodings that they take. Each is made when it is first asked for, and once: all who ask share its bytes,
 * however many they are.
 */
export class PackedFile {
  readonly type: string
  readonly #packed: PackedFileInit
  readonly #made = new Map<Encoding, Promise<Packed>>()

  constructor(init: PackedFileInit) {
    this.type = init.type
    this.#packed = init
  }

  /**
   * Chooses an encoding that a browser accepts.
   * @param far whether the bytes cross a network: on one machine, compressing costs more than it saves
   */
  choose(accepted: string | undefined, far: boolean): Encoding {
    const takes = (encoding: Encoding) => new RegExp(`\\b${encoding}\\b`).test(accepted ?? '')
    const kept = this.#packed.encoding
    if (kept === 'br' && takes('br')) return 'br'
    if (!far) return 'identity'
    return takes('br') ? 'br' : takes('gzip') ? 'gzip' : 'identity'
  }

  read(encoding: Encoding): Promise<Packed> {
    const known = this.#made.get(encoding)
    if (known) return known
    const making = this.#make(encoding).then(bytes => ({ bytes, sha256: sha256Of(bytes) }))
    making.catch(() => this.#made.delete(encoding))
    this.#made.set(encoding, making)
    return making
  }

  async #make(encoding: Encoding): Promise<Uint8Array> {
    const kept = await this.#packed.read()
    if (encoding === this.#packed.encoding) return kept
    const plain = this.#packed.encoding === 'br' ? await decompressBrotli(kept) : kept
    if (encoding === 'br') return await brotli(plain)
    return encoding === 'gzip' ? await compressGzip(plain) : plain
  }
}
