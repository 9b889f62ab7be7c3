import type { ParameterLayout } from '../../core/layout.ts'
import type { PartState } from './part-claims.ts'

export interface PartCopy extends PartState {
  parameters: Float32Array
}

/** Where a peer keeps the stages, slices or experts of other hosts: one copy of each. */
export interface CopyStore {
  /** Replaces the copy of that name. The new one is durable once the promise resolves. */
  write(name: string, copy: PartCopy, layout: ParameterLayout): Promise<void>
  read(name: string): Promise<PartCopy | undefined>
}

/**
 * Returns a store in memory, for a peer without a run directory.
 * @param room the most values that it holds
 */
export function memoryCopies(room = Infinity): CopyStore {
  const copies = new Map<string, PartCopy>()
  return {
    async write(name, copy) {
      const all = new Map(copies).set(name, copy).values()
      if (all.reduce((sum, { parameters }) => sum + parameters.length, 0) > room)
        throw new RangeError(`Expected copies of at most ${room} values`)
      copies.set(name, copy)
    },
    read: async name => copies.get(name),
  }
}
