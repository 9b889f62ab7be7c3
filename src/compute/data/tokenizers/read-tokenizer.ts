import { readFile, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { MurmurError } from '../../../core/errors.ts'
import { expandHome } from '../../../core/files/home-directory.ts'
import { decodeWhole, encodingOf } from '../files/decode-text.ts'
import { invalidTokenizer } from './parse-tokenizer.ts'
import { LARGEST_TOKENIZER } from './tokenizer-json.ts'

/** Resolves the path of a tokenizer's file. @param directory the base of a relative path */
export const tokenizerPath = (file: string, directory: string): string => resolve(directory, expandHome(file))

/** The content of a tokenizer.json, not validated. @throws MurmurError `TOKENIZER_INVALID` when it is missing or too large */
export async function readTokenizer(path: string): Promise<Uint8Array> {
  try {
    const stats = await stat(path)
    if (!stats.isFile()) throw invalidTokenizer(path, 'it is not a file') // a device may never end
    const { size } = stats
    if (size > LARGEST_TOKENIZER) {
      throw invalidTokenizer(path, `expected at most ${LARGEST_TOKENIZER} bytes, found ${size}`)
    }
    const content = await readFile(path)
    // Runs name a UTF-8 file by the hash of its bytes, so those stay.
    return encodingOf(content.subarray(0, 4096))?.startsWith('utf-16') ? Buffer.from(decodeWhole(content)) : content
  } catch (cause) {
    if (cause instanceof MurmurError) throw cause
    const { code, message } = cause as NodeJS.ErrnoException
    throw invalidTokenizer(path, code === 'ENOENT' ? 'no such file' : message, cause)
  }
}
