import { ago, bytes, capitalized, count, loss, NONE, percent, quantity, whole } from '../../../browser/format.ts'
import type { PeerState } from '../../api/state.ts'
import { departureWord, isWaiting, knownStepOf, speedOf } from '../figures.ts'
import { type HostedShard, lackOf, shardsText } from '../hosted-shards.ts'
import type { TableColumn } from './table-column.ts'

/** What the words for a peer's state depend on. */
export interface Moment {
  readonly now: number
  /** The step with which a peer has finished. */
  readonly finalStep: number
  readonly unit?: string
  readonly parts?: readonly HostedShard[]
}

type Column = TableColumn<PeerState, Moment>

const numeric = (
  key: string,
  label: string,
  value: (peer: PeerState) => number | null,
  format: (value: number | null) => string,
  more: Pick<Column, 'title' | 'room' | 'optional' | 'labelIn'> = {},
): Column => ({ key, label, sortBy: value, text: peer => format(value(peer)), ...more })

/** The columns of the table of peers. The card of a selected peer has the rest. */
export const columns: readonly Column[] = [
  { key: 'name', label: 'Peer', words: true, sortBy: peer => peer.name, text: peer => peer.name },
  { key: 'state', label: 'State', words: true, sortBy: peer => peer.presence + peer.state, text: stateWords },
  {
    key: 'hosts',
    label: 'Hosts',
    title: 'Its stage, slice or experts',
    words: true,
    optional: true,
    sortBy: peer => shardsText(peer) || null,
    text: (peer, { parts = [] }) =>
      [shardsText(peer), lackOf(peer, parts).split(',')[0]].filter(Boolean).join(': ') || NONE,
  },
  numeric('loss', 'Loss', peer => peer.loss, loss, { title: 'Training loss, mean of the recent steps' }),
  numeric('speed', 'Speed', speedOf, count, {
    title: 'Speed while it computes, without its waits',
    labelIn: ({ unit }) => capitalized(`${unit}s/s`),
    optional: true,
  }),
  numeric('step', 'Step', knownStepOf, whole, { room: 'medium' }),
  numeric('training', 'Training', peer => peer.account?.computing ?? peer.trainingShare, percent, {
    title: 'Share of its recent time in training steps',
    room: 'medium',
  }),
  numeric('late', 'Steps late', peer => peer.delivery?.lateSteps ?? null, quantity, {
    title: 'Steps that its changes take to reach the shared model',
    optional: true,
  }),
  numeric('density', 'Density', peer => peer.delivery?.density ?? null, densityWords, {
    title: 'Share of the values in an update',
    room: 'medium',
    optional: true,
  }),
  {
    key: 'exchanges',
    label: 'Exchanges',
    title: 'Exchanges that it initiated: succeeded, of all tried',
    room: 'medium',
    optional: true,
    sortBy: peer => peer.exchanges.tried || null,
    text: ({ exchanges }) => (exchanges.tried === 0 ? NONE : `${whole(exchanges.ok)}/${whole(exchanges.tried)}`),
  },
  numeric('staleness', 'Staleness', peer => peer.staleness, quantity, {
    title: 'Median staleness, local steps',
    optional: true,
    room: 'medium',
  }),
  numeric('consensusDistance', 'Consensus', peer => peer.consensusDistance, quantity, {
    title: 'Distance to its partners, RMS per parameter',
    optional: true,
    room: 'wide',
  }),
  {
    key: 'backend',
    label: 'Backend',
    room: 'wide',
    sortBy: peer => peer.backend,
    text: peer => peer.backend ?? '–',
  },
  numeric('memory', 'Memory', peer => peer.memory?.resident ?? null, bytes, {
    title: 'Memory of its process',
    room: 'full',
  }),
  numeric('sent', 'Sent', peer => peer.bytesSent, bytes, { room: 'full' }),
]

/** Formats a density, which may lie below the 0.1% at which `percent` stops. */
export function densityWords(density: number | null): string {
  return density === null ? NONE : `${quantity(100 * density)}%`
}

/** Describes a peer's state, as in "training", "compiling 40%", "lost 1 min ago", "finished" or "left". */
export function stateWords(peer: PeerState, { now, finalStep }: Moment): string {
  if (peer.presence === 'lost') return `lost ${ago(peer.missingSince ?? peer.lastSeenAt, now)}`
  if (peer.presence === 'left') return departureWord(peer, finalStep)
  if (isWaiting(peer)) return 'waiting'
  return peer.fraction === null ? peer.state : `${peer.state} ${percent(peer.fraction)}`
}

/** Whether a search finds the peer: by name, id, backend, state or hosted part. */
export function matches(peer: PeerState, search: string): boolean {
  const wanted = search.trim().toLowerCase()
  return [
    peer.name,
    peer.id,
    peer.backend ?? '',
    peer.presence,
    peer.state,
    ...(shardsText(peer) ? peer.shards : []),
  ].some(text => text.toLowerCase().includes(wanted))
}
