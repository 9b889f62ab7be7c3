import { closeSync, createReadStream, openSync, readSync } from 'node:fs'
import { buffer } from 'node:stream/consumers'

// A user may name a dataset or a device where settings or a secret belong. A file's stated size does not tell, since a
// pipe has none. So these functions read one byte more than is allowed, and never the rest.

/** The most bytes of settings or a secret, and of a file that may rightly be long, such as a list of names. */
export const MOST_BYTES = { settings: 4 << 20, long: 64 << 20 } as const

/** @throws Error as `readFile` does, and with the code `EFBIG` for a file of more than `most` bytes */
export async function readSmallFile(path: string, most: number = MOST_BYTES.settings): Promise<Buffer> {
  return within(most, await buffer(createReadStream(path, { end: most })))
}

/** @throws Error as `readSmallFile` */
export function readSmallFileSync(path: string, most: number = MOST_BYTES.settings): Buffer {
  const file = openSync(path, 'r')
  try {
    const bytes = Buffer.allocUnsafe(most + 1)
    let filled = 0
    for (let read = 1; read > 0 && filled <= most; filled += read)
      read = readSync(file, bytes, filled, bytes.length - filled, null)
    return within(most, bytes.subarray(0, filled))
  } finally {
    closeSync(file)
  }
}

/** The error has the form of a failed read, so that each caller words it as it does those. */
function within(most: number, bytes: Buffer): Buffer {
  if (bytes.length <= most) return bytes
  throw Object.assign(new Error(`it has more than ${most} bytes: check the path`), { code: 'EFBIG', syscall: 'read' })
}
