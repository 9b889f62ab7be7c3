import { count, keyDocumentation } from '../../core/settings/setting.ts'

/** The setting `every` of the algorithms that average now and then. */
export const every = (steps: number, description = 'Time between two exchanges of the same shard.') =>
  count(1_000_000_000).default(steps).register(keyDocumentation, { description, unit: 'local steps' })

/**
 * Returns which of `count` shards are due at a step: shard k when (step + floor(k every / count)) mod every = 0. Each
 * comes up once in `every` steps, spread evenly so that the bandwidth stays flat.
 */
export function dueShards(step: number, every: number, count: number): number[] {
  const due: number[] = []
  for (let k = 0; k < count; k++) {
    if ((step + Math.floor((k * every) / count)) % every === 0) due.push(k)
  }
  return due
}
