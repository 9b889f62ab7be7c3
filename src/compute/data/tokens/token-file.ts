import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { crc32 } from 'node:zlib'
import { MurmurError } from '../../../core/errors.ts'
import { fileCrc } from '../../../core/files/file-crc.ts'
import { isErrno, storageError } from '../../../core/files/storage.ts'
import { parseJson } from '../../../core/parse-json.ts'
import { checkTag, formatTag } from '../../../core/stored-formats.ts'
import type { TokenisedCorpus, TokenNotes } from './token-sequence.ts'
import type { TokenWriter } from './tokenise.ts'

/**
 * Format of a file of tokens: little-endian uint16, or uint32 if the vocabulary is larger than 65,536, then this
 * description as JSON, then the length of the JSON in 8 bytes. The description comes last, so that an incomplete file
 * is invalid.
 */
interface TokenFileDescription {
  format: string
  /** Hash of the documents and the tokenizer: see `token-cache.ts`. */
  identity: string
  vocabulary: number
  /** Number of tokens of each document, in their order. */
  tokens: number[]
  notes?: TokenNotes | undefined
  /** Paths of the documents, by which `murmur cache` finds their copies. */
  sources?: string[] | undefined
  /** CRC-32 of the tokens. The format does not require one, and a file without tokens has none. */
  crc?: number
}

type Contents = Pick<TokenisedCorpus, 'tokens' | 'notes'>

const FORMAT = formatTag('tokens')
const SUFFIX_BYTES = 8
/** The largest description, in bytes: enough for some ten million documents. */
const LARGEST_DESCRIPTION = 256 * 1024 * 1024
/** Tokens that are buffered before a write. */
const BUFFER = 1 << 18

const bytesPerToken = (vocabulary: number) => (vocabulary > 0x10000 ? 4 : 2)

/**
 * Opens a file of tokens.
 * @returns undefined when the file is missing, damaged or for another corpus, so that it must be created again
 * @throws MurmurError `STORAGE_FAILED`
 */
export function openTokenFile(path: string, identity: string, vocabulary: number): TokenFile | undefined {
  let descriptor: number | undefined
  try {
    descriptor = openSync(path, 'r')
    const found = readDescription(path, descriptor, identity, vocabulary)
    if (found) return new TokenFile(path, descriptor, found, vocabulary)
  } catch (error) {
    if (isErrno(error, 'ENOENT', 'ENOTDIR')) return undefined
    if (descriptor !== undefined) closeSync(descriptor)
    throw storageError('read the tokenised corpus', path, error)
  }
  closeSync(descriptor)
  return undefined
}

/** Writes tokens to an open, empty file. */
export class TokenFileWriter implements TokenWriter {
  readonly #file: FileHandle
  readonly #description: TokenFileDescription
  readonly #buffer: Uint16Array | Uint32Array
  #filled = 0
  #inDocument = 0

  constructor(file: FileHandle, identity: string, vocabulary: number) {
    this.#file = file
    this.#description = { format: FORMAT, identity, vocabulary, tokens: [] }
    this.#buffer = bytesPerToken(vocabulary) === 4 ? new Uint32Array(BUFFER) : new Uint16Array(BUFFER)
  }

  async add(tokens: Int32Array): Promise<void> {
    this.#inDocument += tokens.length
    for (let from = 0; from < tokens.length; ) {
      const part = tokens.subarray(from, from + BUFFER - this.#filled)
      this.#buffer.set(part, this.#filled)
      this.#filled += part.length
      from += part.length
      if (this.#filled === BUFFER) await this.#flush()
    }
  }

  endDocument(): void {
    this.#description.tokens.push(this.#inDocument)
    this.#inDocument = 0
  }

  /** Writes the buffered tokens and the description. */
  async finish(notes?: TokenNotes, sources?: string[]): Promise<void> {
    await this.#flush()
    const json = Buffer.from(JSON.stringify({ ...this.#description, notes, sources }))
    const suffix = Buffer.alloc(SUFFIX_BYTES)
    suffix.writeBigUInt64LE(BigInt(json.length))
    await this.#file.writeFile(Buffer.concat([json, suffix]))
  }

  async #flush(): Promise<void> {
    const { buffer, BYTES_PER_ELEMENT } = this.#buffer
    const bytes = new Uint8Array(buffer, 0, this.#filled * BYTES_PER_ELEMENT)
    this.#description.crc = crc32(bytes, this.#description.crc)
    await this.#file.writeFile(bytes)
    this.#filled = 0
  }
}

/** The files that a file of tokens was made of, if it says so. */
export function readTokenSources(path: string): string[] | undefined {
  const descriptor = openSync(path, 'r')
  try {
    return readEnd(descriptor)?.found?.sources
  } finally {
    closeSync(descriptor)
  }
}

/** The description, and where it starts. */
function readEnd(descriptor: number): { found: Partial<TokenFileDescription> | undefined; start: number } | undefined {
  const { size } = fstatSync(descriptor)
  if (size < SUFFIX_BYTES) return undefined
  const suffix = Buffer.alloc(SUFFIX_BYTES)
  readSync(descriptor, suffix, 0, SUFFIX_BYTES, size - SUFFIX_BYTES)
  const length = suffix.readBigUInt64LE()
  if (length > Math.min(size - SUFFIX_BYTES, LARGEST_DESCRIPTION)) return undefined
  const json = Buffer.alloc(Number(length))
  const start = size - SUFFIX_BYTES - json.length
  readSync(descriptor, json, 0, json.length, start)
  return { found: parseJson(json.toString()) as Partial<TokenFileDescription> | undefined, start }
}

/** The number of tokens of each document, if the file is complete and matches `identity`. */
function readDescription(path: string, descriptor: number, identity: string, vocabulary: number): Contents | undefined {
  const { found, start = 0 } = readEnd(descriptor) ?? {}
  checkTag('tokens', path, String(found?.format))
  if (found?.format !== FORMAT || found.identity !== identity || found.vocabulary !== vocabulary) return undefined
  if (found.crc !== undefined && found.crc !== fileCrc(descriptor, 0, start)) return undefined
  const tokens = found.tokens ?? []
  const sum = tokens.reduce((total, count) => total + count, 0)
  return sum * bytesPerToken(vocabulary) === start
    ? { tokens, notes: found.notes ?? { counts: tokens.map(() => 1), bytes: 0 } }
    : undefined
}

/** An open file of tokens; `openTokenFile` makes it. */
export class TokenFile implements TokenisedCorpus {
  readonly tokens: readonly number[]
  readonly notes: TokenNotes
  readonly length: number
  readonly #path: string
  readonly #vocabulary: number
  #descriptor: number | undefined
  #buffer: Uint16Array | Uint32Array

  constructor(path: string, descriptor: number, { tokens, notes }: Contents, vocabulary: number) {
    this.#path = path
    this.#descriptor = descriptor
    this.#vocabulary = vocabulary
    this.#buffer = bytesPerToken(vocabulary) === 4 ? new Uint32Array(0) : new Uint16Array(0)
    this.tokens = tokens
    this.notes = notes
    this.length = tokens.reduce((sum, count) => sum + count, 0)
  }

  read(position: number, into: Int32Array): void {
    if (position < 0 || position + into.length > this.length) {
      throw new RangeError(`Expected a read within the corpus's ${this.length} tokens`)
    }
    const tokens = this.#fill(position, into.length)
    for (let i = 0; i < into.length; i++) {
      const token = tokens[i]!
      if (token >= this.#vocabulary) throw this.#damaged(`token ${token} at ${position + i}`)
      into[i] = token
    }
  }

  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor)
    this.#descriptor = undefined
  }

  #fill(position: number, length: number): Uint16Array | Uint32Array {
    if (this.#buffer.length < length) {
      this.#buffer = this.#buffer instanceof Uint32Array ? new Uint32Array(length) : new Uint16Array(length)
    }
    const size = this.#buffer.BYTES_PER_ELEMENT
    const bytes = new Uint8Array(this.#buffer.buffer, 0, length * size)
    for (let read = 0; read < bytes.length; ) {
      const count = readSync(this.#descriptor!, bytes, read, bytes.length - read, position * size + read)
      if (count === 0) throw this.#damaged('it was truncated')
      read += count
    }
    return this.#buffer
  }

  #damaged(problem: string): MurmurError {
    return new MurmurError({
      code: 'CORPUS_MISSING',
      message: `The tokenised corpus ${this.#path} is damaged (${problem}): delete it and start again`,
      details: { path: this.#path },
    })
  }
}
