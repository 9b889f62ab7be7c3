import { percent, plural, whole } from '../../browser/format.ts'
import type { PeerState } from '../api/state.ts'
import type { Attention } from './attention.ts'
import { type ColourBy, measures } from './colour-by.ts'
import { splitShardOf } from './graph/marks.ts'
import type { Picture } from './graph/picture.ts'
import { hostedShards, lackOf, shardsText } from './hosted-shards.ts'
import { matches } from './lists/columns.ts'
import { outlierWords } from './outlier-words.ts'
import { type SwarmModel, unitOf } from './swarm-model.ts'

/** Most connections drawn, the latest: beyond that a picture of lines is a grey disc. */
const MAX_DRAWN = 2000

/** The swarm as the graph draws it. Peers that left are drawn once none is live: then the run is over. */
export function pictureOf(model: SwarmModel, attention: Attention, colourBy: ColourBy): Picture {
  const measure = colourBy === 'state' ? undefined : measures[colourBy]
  const { value, format } = measure ?? measures.loss
  const present = presentPeers(model, attention)
  const shards = new Set(Array.from(present.values()).flatMap(peer => peer.shards))
  const all = [...model.edges].filter(([, edge]) => present.has(edge.a) && present.has(edge.b))
  const edges = all.length <= MAX_DRAWN ? all : all.toSorted(([, x], [, y]) => y.lastAt - x.lastAt).slice(0, MAX_DRAWN)
  const most = edges.reduce((greatest, [, edge]) => Math.max(greatest, edge.bytes), 0)
  const parts = hostedShards(model)
  const { overview } = model
  const outliers = outlierWords(overview)
  // Later stages and slices count no data of their own, so their speed would make them look idle.
  const isCut = [...present.values()].some(peer => splitShardOf(peer.shards))
  const knowsShares = [...present.values()].every(({ known }) => known === 'events')
  const busyShare = (peer: PeerState): number | null => (knowsShares ? peer.trainingShare : null)
  const caption = (peer: PeerState): string => {
    if (attention.statusOf(peer) === 'lost') return 'lost'
    if (peer.presence === 'live' && peer.state === 'paused') return 'paused'
    if (isCut && !measure && peer.trainingShare !== null) return `${percent(peer.trainingShare)} busy`
    return outliers.get(peer.id) ?? (value(peer) === null ? '' : format(value(peer)))
  }
  return {
    peers: Array.from(present.values(), peer => ({
      id: peer.id,
      name: peer.name,
      throughput: isCut ? busyShare(peer) : peer.tokensPerSecond,
      status: attention.statusOf(peer),
      value: value(peer),
      caption: caption(peer),
      hosts: shardsText(peer),
      lack: lackOf(peer, parts),
      shards: peer.shards,
      backend: peer.backend ?? '',
    })),
    ...(model.run?.hasBootstrapNode &&
      !overview && { introduced: [...present.values()].flatMap(({ id, known }) => (known === 'events' ? id : [])) }),
    connections: edges.map(([key, { a, b, bytes, answers, path }]) => ({
      ...{ key, a, b, path, answers: answers > 0 },
      weight: most === 0 ? 0 : bytes / most,
    })),
    sizeMeans: isCut ? 'busy share' : `${unitOf(model)}s/s`,
    omitted: all.length - edges.length,
    notes: overview ? [overview.topology, ...overview.caveats] : ownEdgesNote(model),
    outliers: [...outliers.keys()],
    range: measure?.range,
    shards: [...shards].toSorted(),
    parts,
  }
}

/**
 * Notes that the graph may lack edges: a peer records only its own exchanges, so an edge between two peers without
 * records is unknown. An overview says so itself.
 */
function ownEdgesNote({ run, peers, totals }: SwarmModel): string[] | undefined {
  if (totals?.isSample)
    return ['Heartbeats report only a sample of the exchanges and bytes. The run directories have all.']
  const recorded = [...peers.values()].filter(({ known }) => known === 'events')
  const isFromFiles = run?.sources.every(({ kind }) => kind === 'events')
  if (!isFromFiles || recorded.length === 0 || peers.size - recorded.length < 2) return undefined
  const whose = recorded.length === 1 ? recorded[0]!.name : `${recorded.length} of the ${peers.size} peers`
  return [
    `These records have only the edges of ${whose}.`,
    'For the whole graph, open a folder with the records of all peers.',
  ]
}

function presentPeers({ peers }: SwarmModel, { statusOf }: Attention): ReadonlyMap<string, PeerState> {
  if (!Array.from(peers.values()).some(({ presence }) => presence === 'live')) return peers
  return new Map([...peers].filter(([, peer]) => !['left', 'finished'].includes(statusOf(peer))))
}

/** The peers that a search finds; undefined without a search. */
export function foundBy({ peers }: SwarmModel, search: string): Set<string> | undefined {
  if (search.trim() === '') return undefined
  return new Set(Array.from(peers.values()).flatMap(peer => (matches(peer, search) ? peer.id : [])))
}

/** The graph in words, for screen readers. */
export function summaryOf(model: SwarmModel, picture: Picture): string {
  const { totals } = model
  if (!totals || picture.peers.length === 0) return 'No peers yet.'
  const parts = [
    `${plural(totals.live, 'live peer')}${totals.lost > 0 ? `, ${whole(totals.lost)} lost` : ''}${totals.left > 0 ? `, ${whole(totals.left)} left` : ''}`,
    ...(picture.introduced?.length ? ['a bootstrap node through which they found each other'] : []),
    `${plural(picture.connections.length + picture.omitted, 'connection')} on which they average`,
    totals.exchanges.tried === 0
      ? 'no exchange yet'
      : `${whole(totals.exchanges.ok)} of ${whole(totals.exchanges.tried)} exchanges succeeded`,
  ]
  return `${parts.join('; ')}.`
}
