import { isMapping } from '../../core/settings/merge.ts'
import { type Problem, wrongValue } from '../../core/settings/problems.ts'
import type { Changes } from './experiment-schema.ts'

/** Returns the name by which an experiment's file means the site with this number, counted from 0. */
export const peerName = (site: number): string => `peer-${String(site).padStart(4, '0')}`

/** Replaces the numbers of sites in `compute.speeds` by their names, so that layers override each other in either form. */
export function withPeerNames(changes: Changes): Changes {
  const speeds = changes.compute?.speeds
  if (!isMapping(speeds)) return changes
  const named = Object.entries(speeds).map(([key, speed]) => [/^\d+$/.test(key) ? peerName(Number(key)) : key, speed])
  return { ...changes, compute: { ...changes.compute, speeds: Object.fromEntries(named) } }
}

interface Naming {
  peers: number
  compute: object
  links: object
  attack?: { attackers: number } | null | undefined
}

/** Finds settings for peers that a cell does not have. It would run without its straggler, its link or its honest peers. */
export function checkPeerNames({ peers, compute, links, attack }: Naming): Problem[] {
  const { speeds = {} } = compute as { speeds?: object }
  const { pairs = [], peers: measured = 0 } = links as { pairs?: { between: number[] }[]; peers?: number }
  const isPeer = (name: string): boolean => {
    const site = Number(/^peer-(\d+)$/.exec(name)?.[1])
    return site < peers && peerName(site) === name
  }
  const expected = `a site's number from 0 to ${peers - 1}, or its name from ${peerName(0)} to ${peerName(peers - 1)}`
  return [
    ...Object.keys(speeds)
      .filter(name => !isPeer(name))
      .map(name => ({
        path: ['compute', 'speeds', name],
        atKey: true,
        value: name,
        expected,
        message: `Expected each name in \`compute.speeds\` to be ${expected}, got ${JSON.stringify(name)}`,
      })),
    ...pairs.flatMap(({ between }, i) =>
      between.some(site => site >= measured)
        ? wrongValue(
            ['links', 'pairs', i, 'between'],
            between,
            `two sites from 0 to ${measured - 1}`,
            between.join(' and '),
          )
        : [],
    ),
    ...(attack && attack.attackers >= peers
      ? [wrongValue(['attack', 'attackers'], attack.attackers, `fewer than the ${peers} \`peers\``)]
      : []),
  ]
}
