import { type BlockFormat, blockFormats, formatName } from '../../compute/weights/block-formats.ts'
import type { ReadableFile } from '../../core/files/readable-file.ts'
import { elements } from '../huggingface/safetensors.ts'
import { readAll } from '../huggingface/safetensors-file.ts'
import { invalidModel } from '../invalid-model.ts'
import type { GgufPiece } from './gguf-view.ts'
import { Cursor, type GgufValue, HeaderIncomplete, readValue } from './header-cursor.ts'

/** The beginning of a GGUF file (github.com/ggml-org/ggml, docs/gguf.md): metadata, then where each tensor is. */
export interface GgufHeader {
  metadata: ReadonlyMap<string, GgufValue>
  tensors: ReadonlyMap<string, GgufTensor>
  /** The entries of `metadata` and `tensors` as the file encodes them. */
  encoded: Record<'metadata' | 'tensors', ReadonlyMap<string, Uint8Array>>
  alignment: number
  /** Where the tensors' data begins. */
  start: number
  /** The least size in bytes that the whole file must have. */
  bytes: number
}

export interface GgufFile extends ReadableFile {
  /** A limit on the header's bytes, beyond which the file's content may be absent. @default unknown */
  headerBytes?: number
  /** What a split model's file is merged from. */
  pieces?: readonly GgufPiece[]
}

export interface GgufTensor {
  /** The shape with rows first, as elsewhere in this project. The file has it the other way round. */
  shape: readonly number[]
  format: BlockFormat
  /** The position of the tensor's first byte in the file. */
  begin: number
}

/** The first bytes of a file. */
export const MAGIC = 'GGUF'
/** The versions that are read. Version 1, which only files of 2023 have, encoded lengths differently. */
const VERSIONS = [2, 3]
const MOST_AXES = 4
const ALIGNMENT = 32

/** The bytes that are read at first. As long as the header is longer, four times as many are read. */
const FIRST_READ = 4 * 1024 * 1024
/** The limit on a header's bytes. A vocabulary of a quarter of a million tokens has some 15 MB. */
const LARGEST_HEADER = 64 * 1024 * 1024

/**
 * Reads and checks the header of a GGUF file.
 * @throws MurmurError `CHECKPOINT_INVALID` if the file is truncated, altered or no GGUF file
 */
export async function readGgufHeader(file: GgufFile, path: string): Promise<GgufHeader> {
  const { size } = await file.stat()
  const truncated = (expected: string) =>
    invalidModel(path, `expected ${expected}, found ${size} bytes: it is truncated, or altered`)
  for (let length = Math.min(file.headerBytes || FIRST_READ, LARGEST_HEADER); ; length *= 4) {
    const bytes = new Uint8Array(Math.min(size, length))
    await readAll(file, bytes, 0, path)
    const header = decodeGgufHeader(bytes, path)
    if (header && header.bytes > size) throw truncated(`${header.bytes} bytes`)
    if (header) return header
    if (length >= Math.min(size, LARGEST_HEADER)) throw truncated(`a whole header of at most ${LARGEST_HEADER} bytes`)
  }
}

/**
 * Reads a header from the first bytes of a file. Nothing is allocated for what the bytes claim but do not hold.
 * @returns undefined if the header is longer
 * @throws MurmurError `CHECKPOINT_INVALID`
 */
function decodeGgufHeader(bytes: Uint8Array, path: string): GgufHeader | undefined {
  try {
    return readHeader(new Cursor(bytes, path))
  } catch (error) {
    if (error instanceof HeaderIncomplete) return undefined
    throw error
  }
}

function readHeader(from: Cursor): GgufHeader {
  const magic = from.text(MAGIC.length)
  if (magic !== MAGIC) throw from.invalid(`expected a GGUF file, found one that begins with ${JSON.stringify(magic)}`)
  const version = from.uint32()
  // A big-endian file has a huge number here.
  const advice = version > Math.max(...VERSIONS) && version < 256 ? ', which needs a newer murmur' : ''
  if (!VERSIONS.includes(version))
    throw from.invalid(`expected GGUF version ${VERSIONS.join(' or ')}, found ${version}${advice}`)
  const [tensorCount, valueCount] = [from.uint64(), from.uint64()]
  const metadata = readEntries(from, valueCount, () => readValue(from, from.uint32()))
  const tensors = readEntries(from, tensorCount, () => readTensor(from))
  return {
    metadata: metadata.values,
    encoded: { metadata: metadata.encoded, tensors: tensors.encoded },
    ...placed(from, tensors.values, metadata.values.get('general.alignment')),
  }
}

function readEntries<T>(
  from: Cursor,
  count: number,
  read: () => T,
): { values: Map<string, T>; encoded: Map<string, Uint8Array> } {
  const [values, encoded] = [new Map<string, T>(), new Map<string, Uint8Array>()]
  for (let i = 0; i < count; i++) {
    const [begin, key] = [from.position, from.string()]
    values.set(key, read())
    encoded.set(key, from.since(begin))
  }
  return { values, encoded }
}

interface Described extends Omit<GgufTensor, 'begin'> {
  /** The tensor's position, counted from the start of the tensors' data. */
  offset: number
}

function readTensor(from: Cursor): Described {
  const axes = from.uint32()
  if (axes > MOST_AXES) throw from.invalid(`expected tensors of at most ${MOST_AXES} axes, found one of ${axes}`)
  const shape = Array.from({ length: axes }, () => from.uint64()).toReversed()
  const type = from.uint32()
  return { shape, format: blockFormats[type] ?? unknownFormat(type), offset: from.uint64() }
}

/** Returns a stand-in for an unknown format. A file may hold such a tensor, but reading it is an error. */
const unknownFormat = (type: number): BlockFormat => ({ name: formatName(type), values: 1, bytes: 0 })

/** Computes the tensors' positions in the file. Their data begins behind the header, at a multiple of the alignment. */
function placed(
  from: Cursor,
  described: ReadonlyMap<string, Described>,
  alignment: GgufValue = ALIGNMENT,
): Omit<GgufHeader, 'metadata' | 'encoded'> {
  if (!Number.isInteger(alignment) || Number(alignment) < 1 || Number(alignment) > LARGEST_HEADER) {
    throw from.invalid(`expected general.alignment to be an integer >= 1 and <= ${LARGEST_HEADER}, found ${alignment}`)
  }
  const start = Math.ceil(from.position / Number(alignment)) * Number(alignment)
  let bytes = described.size > 0 ? start : from.position
  const tensors = new Map<string, GgufTensor>()
  for (const [name, { shape, format, offset }] of described) {
    if (!Number.isSafeInteger(elements(shape)) || (shape.at(-1) ?? 1) % format.values !== 0) {
      throw from.invalid(`expected rows of whole blocks of ${format.values} in tensor ${name}, found [${shape}]`)
    }
    const begin = start + offset
    tensors.set(name, { shape, format, begin })
    bytes = Math.max(bytes, begin + (elements(shape) / format.values) * format.bytes)
  }
  return { tensors, alignment: Number(alignment), start, bytes }
}
