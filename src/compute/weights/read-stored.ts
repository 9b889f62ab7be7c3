import { MurmurError, messageOf } from '../../core/errors.ts'

export interface FileRange {
  path: string
  offset: number
  into: Uint8Array
}

/** Node reads less than 2 GiB in one call. */
const LARGEST_READ = 2 ** 30

/**
 * Returns `node:fs`, which is not imported because browser peers bundle the trainer too. They never have a base on
 * disk.
 */
const fileSystem = () => process.getBuiltinModule('node:fs')

/**
 * Reads a range of a model's file, and blocks until it is done.
 * @throws MurmurError `STORAGE_FAILED`
 */
export function readRange({ path, offset, into }: FileRange): void {
  const fs = fileSystem()
  try {
    using stack = new DisposableStack()
    const file = stack.adopt(fs.openSync(path, 'r'), fs.closeSync)
    for (let done = 0; done < into.length; ) {
      const count = fs.readSync(file, into.subarray(done, done + LARGEST_READ), { position: offset + done })
      if (count === 0) throw new Error('it has been truncated')
      done += count
    }
  } catch (cause) {
    const message = `Cannot read the model ${path}: ${messageOf(cause)}`
    throw new MurmurError({ code: 'STORAGE_FAILED', message, details: { path }, cause })
  }
}

/**
 * Reads a range in the background. The read is under way on return, as the caller then blocks its thread with a
 * computation.
 * @returns whether the range was read whole. If not, `readRange` reads it again when it is needed, and reports any
 * error.
 */
export async function readAhead({ path, offset, into }: FileRange): Promise<boolean> {
  const fs = fileSystem()
  try {
    using stack = new DisposableStack()
    const file = stack.adopt(fs.openSync(path, 'r'), fs.closeSync)
    return await new Promise<boolean>(resolve => {
      const length = Math.min(into.length, LARGEST_READ)
      fs.read(file, into, 0, length, offset, (error, count) => resolve(!error && count === into.length))
    })
  } catch {
    // `readRange` meets the same error later, and reports it.
    return false
  }
}
