import { joinedFile, type ReadableFile, type Segment } from '../../core/files/readable-file.ts'
import { invalidModel } from '../invalid-model.ts'
import { type GgufFile, type GgufHeader, readGgufHeader } from './gguf-header.ts'

const SPLIT_NAME = /-\d{5}-of-(?!00000)(\d{5})\.gguf$/

/** The bytes of the magic and the version, which precede the counts. */
const SIGNATURE = 8

/** Returns all files of the model that `path` belongs to, in order, as `llama-gguf-split` names them. */
export function splitPaths(path: string): string[] {
  const [, count] = SPLIT_NAME.exec(path) ?? []
  if (count === undefined) return [path]
  return Array.from({ length: Number(count) }, (_, i) =>
    path.replace(SPLIT_NAME, `-${String(i + 1).padStart(5, '0')}-of-${count}.gguf`),
  )
}

export const unsplitPath = (path: string): string => path.replace(SPLIT_NAME, '.gguf')

export const isSplit = (path: string): boolean => SPLIT_NAME.test(path)

/** A segment that also names its file, so that a view can refer to it. */
type Piece = Uint8Array | (Segment & { path: string; begin: number })

interface Split {
  path: string
  file: ReadableFile
  header: GgufHeader
}

/**
 * Presents the files of a split model as the single file that they were cut from, byte for byte. So every reader handles them, and a
 * model has the same hash however it is split.
 * @throws MurmurError `CHECKPOINT_INVALID` if the files do not belong together
 */
export async function mergedGguf(path: string, open: (path: string) => Promise<ReadableFile>): Promise<GgufFile> {
  if (!isSplit(path)) return await open(path)
  const paths = splitPaths(path)
  const splits: Split[] = []
  for (const [index, each] of paths.entries()) {
    const file = await open(each)
    const header = await readGgufHeader(file, each)
    const expected = `${index + 1} of ${paths.length}`
    const found = `${Number(header.metadata.get('split.no') ?? 0) + 1} of ${Number(header.metadata.get('split.count')) || 1}`
    if (found !== expected) throw invalidModel(each, `its name says part ${expected}, but it is part ${found}`)
    splits.push({ path: each, file, header })
  }
  const names = splits.flatMap(({ header }) => [...header.tensors.keys()])
  const [expected, found] = [
    Number(splits[0]!.header.metadata.get('split.tensors.count') ?? names.length),
    new Set(names).size,
  ]
  if (found === expected && found === names.length) {
    const pieces = piecesOf(splits, found)
    return { ...joinedFile(pieces), pieces }
  }
  throw invalidModel(
    path,
    `its parts come from different splits: expected ${expected} tensors, found ${found} and ${names.length - found} repeated`,
  )
}

function piecesOf(splits: readonly Split[], tensorCount: number): Piece[] {
  const { path: firstPath, file: first, header } = splits[0]!
  const padded = (segments: Piece[]): Piece[] => {
    const rest = lengthOf(segments) % header.alignment
    return [...segments, new Uint8Array(rest && header.alignment - rest)]
  }
  const values = [...header.encoded.metadata].flatMap(([key, bytes]) => (key.startsWith('split.') ? [] : [bytes]))
  const head: Piece[] = [
    { path: firstPath, file: first, begin: 0, length: SIGNATURE },
    uint64(tensorCount),
    uint64(values.length),
    ...values,
  ]
  const data: Piece[] = []
  for (const {
    path,
    file,
    header: { tensors, encoded, start, bytes },
  } of splits) {
    const shift = lengthOf(data) - start
    // A tensor's entry ends with its offset.
    for (const [name, { begin }] of tensors)
      head.push(encoded.tensors.get(name)!.subarray(0, -8), uint64(begin + shift))
    if (tensors.size > 0) data.push(...padded([{ path, file, begin: start, length: bytes - start }]))
  }
  return [...padded(head), ...data]
}

const lengthOf = (segments: readonly Segment[]): number => segments.reduce((sum, { length }) => sum + length, 0)

const uint64 = (value: number): Uint8Array => new Uint8Array(BigUint64Array.of(BigInt(value)).buffer)
