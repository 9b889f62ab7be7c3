import prettyBytes from 'pretty-bytes'
import { MurmurError } from '../errors.ts'
import { obtainableMemory } from './free-memory.ts'

/**
 * Checks that a model fits into memory. Call it before the file's parameters are read.
 * @param remedy what else the user can do; the end of a sentence
 * @throws MurmurError `USAGE` if the parameters need more memory than is free
 */
export function requireFreeMemory(path: string, needed: number, remedy = ''): void {
  const free = obtainableMemory()
  if (needed <= free) return
  throw new MurmurError({
    code: 'USAGE',
    message: `The model ${path} needs ${prettyBytes(needed)} of memory, and ${prettyBytes(free)} are free${remedy}`,
    details: { path, needed, free },
  })
}
