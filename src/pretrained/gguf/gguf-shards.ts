import * as z from 'zod'
import type { TransformersModel } from '../../compute/models/frozen-model.ts'
import type { ModelOutline } from '../../compute/models/outline.ts'
import { storedBlocks } from '../../compute/models/stored-blocks.ts'
import { joinedFile, type ReadableFile } from '../../core/files/readable-file.ts'
import { parseJson } from '../../core/parse-json.ts'
import { invalidModel } from '../invalid-model.ts'
import type { GgufFile, GgufHeader } from './gguf-header.ts'

// A peer that computes some blocks of a model holds only their bytes. So a GGUF file is cut into shards, which are stored under their
// hashes, beside an index that says where each belongs. Runs pin the index by its hash: the cut must never change.

export const INDEX_EXTENSION = '.gguf-index'
export const SHARD_EXTENSION = '.gguf-shard'

/** The shard that describes the model. It includes the vectors outside the blocks, some of which are settings. */
export const HEADER_SHARD = 'header'
/** The shard with the embeddings and the head. */
const ENDS_SHARD = 'ends'

const shardSchema = z.object({
  name: z.string().regex(/^[\w-]{1,32}$/),
  sha256: z.hash('sha256'),
  /** The byte ranges of the GGUF file whose concatenation is the shard. */
  ranges: z.array(z.object({ begin: z.int().min(0), length: z.int().min(0) })).min(1),
})

export type GgufShard = z.output<typeof shardSchema>

/** Returns the name of the shard with the weights of a model's part, such as one block. */
export const shardOfPart = (part: string): string => (part.startsWith('blocks-') ? part : ENDS_SHARD)

export const shardBytes = ({ ranges }: GgufShard): number => ranges.reduce((sum, { length }) => sum + length, 0)

/** Reads a shard out of the whole file. */
export const shardIn = (file: ReadableFile, { ranges }: Pick<GgufShard, 'ranges'>): ReadableFile =>
  joinedFile(ranges.map(range => ({ file, ...range })))

/** Where a tensor begins, and the name of its shard. */
interface Start {
  name: string
  begin: number
}

const ggufStarts = ({ tensors }: GgufHeader): Start[] =>
  Array.from(tensors, ([tensor, { begin, shape }]) => {
    const [, block] = /^blk\.(\d+)\./.exec(tensor) ?? []
    const outside = shape.length > 1 ? ENDS_SHARD : HEADER_SHARD
    return { name: block === undefined ? outside : `blocks-${block}`, begin }
  })

function packedStarts({ outline, model }: Packed): Start[] {
  const { blocks, ends } = storedBlocks(outline, model)
  const startsOf = (names: string[], name: string): Start[] =>
    names.map(tensor => ({ name, begin: model.tensors[tensor]!.offset }))
  return [...startsOf(ends, ENDS_SHARD), ...blocks.flatMap((names, i) => startsOf(names, `blocks-${i}`))]
}

/** An architecture that only transformers knows, whose tensors follow the header without being listed in it. */
interface Packed {
  outline: ModelOutline
  model: TransformersModel
}

/** Assigns every byte of a file to one shard. A block's tensors need not be adjacent. */
export function cutShards(header: GgufHeader, size: number, packed?: Packed): Omit<GgufShard, 'sha256'>[] {
  const starts = packed ? packedStarts(packed) : ggufStarts(header)
  const ranges = [{ name: HEADER_SHARD, begin: 0 }, ...starts.toSorted((a, b) => a.begin - b.begin)]
    .filter(({ name }, i, all) => name !== all[i - 1]?.name)
    .map(({ name, begin }, i, all) => ({ name, range: { begin, length: (all[i + 1]?.begin ?? size) - begin } }))
  return Array.from(
    Map.groupBy(ranges, ({ name }) => name),
    ([name, own]) => ({ name, ranges: own.map(({ range }) => range) }),
  )
}

/** Parses an index of shards. @throws MurmurError `CHECKPOINT_INVALID` */
export function parseIndex(text: string, path: string): GgufShard[] {
  const { data } = z.array(shardSchema).min(1).safeParse(parseJson(text))
  if (!data) throw invalidModel(path, 'expected an index of its shards')
  return data
}

/** Presents shards as the file that they were cut from. Each is opened when it is first read, so the others may be absent. */
export function shardedGguf(shards: readonly GgufShard[], open: (shard: GgufShard) => Promise<ReadableFile>): GgufFile {
  const segments = shards.flatMap(shard => {
    let opening: Promise<ReadableFile> | undefined
    const read: ReadableFile['read'] = async (...range) => {
      opening ??= open(shard)
      return await (await opening).read(...range)
    }
    let end = 0
    return shard.ranges.map(({ begin, length }) => {
      end += length
      return { file: { read }, begin: end - length, length, position: begin }
    })
  })
  segments.sort((a, b) => a.position - b.position)
  return { ...joinedFile(segments), headerBytes: segments[0]!.length }
}

/** Finds the shard that holds a byte of the whole file, and the byte's offset in it. */
export function placeInShards(
  shards: readonly GgufShard[],
  position: number,
): { shard: GgufShard; offset: number } | undefined {
  for (const shard of shards) {
    let before = 0
    for (const { begin, length } of shard.ranges) {
      if (position >= begin && position < begin + length) return { shard, offset: before + position - begin }
      before += length
    }
  }
  return undefined
}
