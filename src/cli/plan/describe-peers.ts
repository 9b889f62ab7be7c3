import type { PlanInit } from '../../experiment/plan/plan-forms.ts'
import { formatBytes } from '../format.ts'

/** Describes planned peers in a line: "2 peers, as fast as this machine, with 8 GB, 100 Mb/s and 25 ms each". */
export function describePeers({ peers, links }: Pick<PlanInit, 'peers' | 'links'>): string {
  const count = peers.length === 1 ? '1 peer' : `${peers.length} peers`
  const speeds = distinct(peers.map(({ speed }) => `${Number(speed.toPrecision(2))}`))
  const relative = `${speeds === '1' ? '' : `${speeds} times `}as fast as this machine`
  const memory = distinct(peers.map(({ memory }) => formatBytes(memory)))
  const [bandwidth, latency] = [links.bandwidth, links.latency].map(value => Number(value.toPrecision(2)))
  return `${count}, ${relative}, with ${memory}, ${bandwidth} Mb/s and ${latency} ms each`
}

const distinct = (values: readonly string[]): string => [...new Set(values)].join(', ')
