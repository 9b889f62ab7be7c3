import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'

/**
 * Returns the layout of the whole parameter vector, listing only the hosted shards.
 * @param hosts the names of the hosted shards; undefined for all
 * @throws MurmurError `USAGE` if the list is empty, or names a shard that the layout lacks
 */
export function hostedLayout(layout: ParameterLayout, hosts: readonly string[] | undefined): ParameterLayout {
  if (!hosts) return layout
  const names = layout.shards.map(({ name }) => name)
  const unknown = hosts.find(name => !names.includes(name))
  if (unknown === undefined && hosts.length > 0) {
    return { ...layout, shards: layout.shards.filter(({ name }) => hosts.includes(name)) }
  }
  throw new MurmurError({
    code: 'USAGE',
    message: `Expected \`hosts\` to name at least one of the shards ${names.join(', ')}, got ${unknown ?? 'none'}`,
    details: { hosts, shards: names },
  })
}
