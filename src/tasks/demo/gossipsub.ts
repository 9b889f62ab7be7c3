import { createAverager } from '../../exchange/algorithms/registry.ts'
import { type Override, writtenIn } from '../../run/specification/overrides.ts'

/**
 * Under `every: auto`, exchanges get 3% of the processor, which pays for a publication in only every 50th step of the demo's
 * small model. The loss is then 0.18 higher than in pairs. Fewer, longer fragments have fewer signatures to check.
 */
const GOSSIPSUB = { algorithm: 'fragments', every: 6, length: 64_000 }

/**
 * Returns the settings with which the demo averages through gossipsub. There are none if the user has named an algorithm, or
 * a key that only another one has.
 */
export function gossipsubSettings(asked: readonly Override[]): Override[] {
  const keys = writtenIn('averaging', {}, asked)
  if ('algorithm' in keys || !createAverager.settings.safeParse({ ...GOSSIPSUB, ...keys }).success) return []
  return Object.entries(GOSSIPSUB).map(([key, value]) => ({
    key: `averaging.${key}`,
    value: `${value}`,
    from: 'murmur demo',
  }))
}
