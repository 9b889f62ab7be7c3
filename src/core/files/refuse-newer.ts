import { open } from 'node:fs/promises'
import { checkTag, parseStored, type StoredFormat } from '../stored-formats.ts'

/** The bytes read at each end of a file. This is more than a line of a log, or one of our JSON files. */
const WINDOW = 4 * 1024 * 1024

/**
 * Refuses a file that a newer murmur wrote. Call it before replacing or appending to a file without reading it. In a
 * log, only the first and last lines are checked.
 * @throws MurmurError `FORMAT_TOO_NEW`; a file that cannot be read is left for its writer to report
 */
export async function refuseNewer(format: StoredFormat, path: string): Promise<void> {
  const [head = '', tail = head] = await readEnds(path).catch((): string[] => [])
  checkTag(format, path, head)
  // A crash may have cut the very last line short.
  const documents = path.endsWith('.jsonl') ? [...head.split('\n', 1), ...tail.split('\n').slice(-2)] : [head]
  for (const text of documents) parseStored(format, path, text)
}

async function readEnds(path: string): Promise<string[]> {
  await using file = await open(path)
  const { size } = await file.stat()
  const read = async (position: number): Promise<string> => {
    const { buffer, bytesRead } = await file.read({ buffer: Buffer.alloc(Math.min(size, WINDOW)), position })
    return buffer.toString('utf8', 0, bytesRead)
  }
  return await Promise.all((size > WINDOW ? [0, size - WINDOW] : [0]).map(read))
}
