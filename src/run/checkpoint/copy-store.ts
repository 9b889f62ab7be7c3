import type { ParameterLayout } from '../../core/model/layout.ts'
import type { ShardState } from './shard-claims.ts'

export interface ShardCopy extends ShardState {
  parameters: Float32Array
}

/** Where a peer keeps the stages, slices or experts of other hosts: one copy of each. */
export interface CopyStore {
  /** Replaces the copy of that name. The new one is durable once the promise resolves. */
  write(name: string, copy: ShardCopy, layout: ParameterLayout): Promise<void>
  read(name: string): Promise<ShardCopy | undefined>
}

/**
 * Returns a store in memory, for a peer without a run directory.
 * @param room the most values that it holds
 */
export function memoryCopies(room = Infinity): CopyStore {
  const copies = new Map<string, ShardCopy>()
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
