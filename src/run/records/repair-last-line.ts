import { type FileHandle, open } from 'node:fs/promises'
import { ignoreErrno } from '../../core/files/storage.ts'
import { parseJson } from '../../core/parse-json.ts'

const CHUNK = 64 * 1024
const NEWLINE = 0x0a

/**
 * Repairs the end of a file of JSON lines after a SIGKILL: adds a missing last newline, and removes an incomplete last line. Leaves
 * missing files, pipes and devices as they are.
 */
export async function repairLastLine(path: string): Promise<void> {
  const file = await open(path, 'r+').catch(ignoreErrno('ENOENT'))
  if (!file) return
  try {
    const status = await file.stat()
    if (!status.isFile() || status.size === 0) return
    const start = await lastLineStart(file, status.size)
    if (start === status.size) return
    const tail = Buffer.alloc(Math.min(status.size - start, CHUNK))
    await file.read(tail, 0, tail.length, start)
    if (start + tail.length === status.size && parseJson(tail.toString()) !== undefined)
      await file.write('\n', status.size)
    else await file.truncate(start)
  } finally {
    await file.close()
  }
}

/** Returns the offset after the last newline: the file's size if the last line is whole. */
export async function lastLineStart(file: FileHandle, size: number): Promise<number> {
  const chunk = Buffer.alloc(CHUNK)
  for (let end = size; end > 0; ) {
    const start = Math.max(0, end - CHUNK)
    const { bytesRead } = await file.read(chunk, 0, end - start, start)
    const newline = chunk.subarray(0, bytesRead).lastIndexOf(NEWLINE)
    if (newline >= 0) return start + newline + 1
    end = start
  }
  return 0
}
