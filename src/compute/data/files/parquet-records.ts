import { brotliDecompressSync, gunzipSync, zstdDecompressSync } from 'node:zlib'
import { type AsyncBuffer, type Compressors, parquetMetadataAsync, parquetReadObjects, parquetSchema } from 'hyparquet'
import { MurmurError } from '../../../core/errors.ts'
import type { Corpus } from '../documents/corpus.ts'
import { invalidData } from './invalid-data.ts'
import { asWritten, classNames, exactParsers, withUnscaledDecimals } from './parquet-values.ts'
import type { RawRecord } from './raw-record.ts'

/** The largest row group, which is decoded whole. The Hub writes about 100 MB a group. */
const MAX_GROUP_BYTES = 1e9

const bounded = (length: number): { maxOutputLength: number } => ({
  maxOutputLength: Math.max(1, Math.min(length, MAX_GROUP_BYTES)),
})

const compressors: Compressors = {
  GZIP: (input, length) => new Uint8Array(gunzipSync(input, bounded(length))),
  ZSTD: (input, length) => new Uint8Array(zstdDecompressSync(input, bounded(length))),
  BROTLI: (input, length) => new Uint8Array(brotliDecompressSync(input, bounded(length))),
}

export interface ParquetInit {
  path: string
  /** Chooses the columns to decode. The others, which may hold images or embeddings, are left undefined. */
  select(names: readonly string[]): readonly string[]
  /** Is called with the share of the file that has been read, in bytes. */
  onRead?: ((bytes: number) => void) | undefined
}

/** The rows of a Parquet file, one row group at a time. @throws MurmurError `DATA_INVALID` */
export async function* parquetRecords(
  source: Pick<Corpus, 'bytes' | 'read'>,
  { path, select, onRead }: ParquetInit,
): AsyncGenerator<RawRecord> {
  const file: AsyncBuffer = {
    byteLength: source.bytes,
    slice(start, end = source.bytes) {
      const bytes = new Uint8Array(Math.min(end, source.bytes) - start)
      source.read(start, bytes)
      return bytes.buffer
    },
  }
  try {
    const metadata = await parquetMetadataAsync(file)
    const { children } = parquetSchema(metadata)
    const names = children.map(({ element }) => element.name)
    const unread = Object.fromEntries(names.map(name => [name, undefined]))
    const columns = [...new Set(select(names))]
    if (columns.length === 0) return yield { value: unread, place: { path } }
    const classes = classNames(metadata)
    const cellOf = (value: unknown, name: string): unknown => {
      // A row without a label has -1.
      return classes.has(name)
        ? classes.get(name)![Number(value ?? -1)]
        : asWritten(value, children[names.indexOf(name)]!)
    }
    const decoding = { metadata: withUnscaledDecimals(metadata), parsers: exactParsers }
    let row = 0
    for (const group of metadata.row_groups) {
      const chunks = group.columns.flatMap(({ meta_data: chunk }) =>
        chunk && columns.includes(chunk.path_in_schema[0]!) ? chunk : [],
      )
      if (chunks.reduce((sum, chunk) => sum + Number(chunk.total_uncompressed_size), 0) > MAX_GROUP_BYTES) {
        throw invalidData(
          { path },
          `a row group exceeds the limit of ${MAX_GROUP_BYTES / 1e9} GB: write the file with a smaller row_group_size`,
        )
      }
      const rows = { rowStart: row, rowEnd: row + Number(group.num_rows) }
      for (const value of await parquetReadObjects({ file, ...decoding, columns, compressors, ...rows })) {
        onRead?.(Math.floor((source.bytes * (row + 1)) / Number(metadata.num_rows)))
        const cells = Object.fromEntries(columns.map(name => [name, cellOf(value[name], name)]))
        yield { value: { ...unread, ...cells }, place: { path, row: ++row } }
      }
    }
  } catch (cause) {
    if (cause instanceof MurmurError) throw cause
    throw invalidData({ path }, `cannot be read as Parquet (${(cause as Error).message})`, cause)
  }
}
