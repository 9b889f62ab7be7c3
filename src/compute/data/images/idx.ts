import { readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { MurmurError } from '../../../core/errors.ts'
import { expandHome } from '../../../core/files/home-directory.ts'
import { remember } from '../../../core/math/remember.ts'

/** An array of unsigned bytes in the IDX format of the MNIST files (Y. LeCun, yann.lecun.com/exdb/mnist). */
export interface IdxArray {
  shape: readonly number[]
  values: Uint8Array
}

/** Largest unpacked file, in bytes: ten times MNIST's training images. */
const LARGEST = 512 * 1024 * 1024
const UNSIGNED_BYTE = 0x08

/** The contents of the latest files, until the garbage collector frees them. */
const inMemory = new Map<string, WeakRef<ArrayBufferLike>>()
const MOST_SHARED = 8
/** The bytes below which a file is always read again. It could be rewritten within one tick of the file system's clock. */
const LEAST_SHARED = 4 * 1024 * 1024

/**
 * Reads an IDX file of unsigned bytes, plain or gzipped.
 * @param directory base of a relative path
 * @throws MurmurError `CORPUS_MISSING` when the file is missing or invalid, `CORPUS_TOO_SMALL` when it is truncated
 */
export function readIdx(file: string, rank: number, directory: string): IdxArray {
  const path = resolve(directory, expandHome(file))
  const bytes = readUnpacked(path)
  const headerBytes = 4 + 4 * rank
  if (bytes.length < 4 || bytes.readUInt16BE(0) !== 0 || bytes[2] !== UNSIGNED_BYTE || bytes[3] !== rank) {
    const found = bytes.subarray(0, 4).toString('hex')
    throw missing(path, `expected an IDX file of unsigned bytes in ${rank} dimensions, found a header 0x${found}`)
  }
  if (bytes.length < headerBytes) throw cutShort(path, headerBytes, bytes.length)
  const shape = Array.from({ length: rank }, (_, i) => bytes.readUInt32BE(4 + 4 * i))
  const expected = headerBytes + shape.reduce((product, size) => product * size, 1)
  if (bytes.length < expected) throw cutShort(path, expected, bytes.length)
  if (bytes.length > expected) throw missing(path, `expected ${expected} bytes by its header, found ${bytes.length}`)
  return { shape, values: bytes.subarray(headerBytes) }
}

/** Reads a file, unless it is unchanged and still in memory, as from one cell of an experiment to the next. */
function readUnpacked(path: string): Buffer {
  try {
    const { ino, size, ctimeNs } = statSync(path, { bigint: true })
    const key = `${ino} ${size} ${ctimeNs} ${path}`
    const known = inMemory.get(key)?.deref()
    if (known) return Buffer.from(known)
    const read = readFileSync(path)
    const bytes = read[0] === 0x1f && read[1] === 0x8b ? gunzipSync(read, { maxOutputLength: LARGEST }) : read
    if (size >= LEAST_SHARED && bytes.length === bytes.buffer.byteLength)
      remember(inMemory, key, new WeakRef(bytes.buffer), MOST_SHARED)
    return bytes
  } catch (cause) {
    throw missing(path, (cause as Error).message, cause)
  }
}

function missing(path: string, problem: string, cause?: unknown): MurmurError {
  return new MurmurError({
    code: 'CORPUS_MISSING',
    message: `Could not read the data file ${path}: ${problem}`,
    details: { path },
    cause,
  })
}

function cutShort(path: string, expected: number, found: number): MurmurError {
  return new MurmurError({
    code: 'CORPUS_TOO_SMALL',
    message: `The IDX file ${path} is truncated: expected ${expected} bytes, found ${found}`,
    details: { path, expected, found },
  })
}
