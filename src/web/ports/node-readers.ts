// In browsers, this file replaces compute/data/files/node-readers.ts: see `browser` in package.json.

import { invalidData } from '../../compute/data/files/invalid-data.ts'

const refuse =
  (format: string) =>
  (_source: unknown, { path }: { path: string }): never => {
    throw invalidData(
      { path },
      `a browser reads text and JSONL, not ${format}: convert the file, or use \`murmur join\``,
    )
  }

export const csvRecords = refuse('CSV')
export const decompress = refuse('compressed files')
export const parquetRecords = refuse('Parquet')
export const xlsxRecords = refuse('Excel workbooks')
