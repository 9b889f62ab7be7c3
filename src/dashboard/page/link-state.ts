import { type ColourBy, isColourBy } from './colour-by.ts'

/** What the page's address says about the view. */
export interface LinkState {
  /** Milliseconds since the Unix epoch; undefined follows the end. */
  readonly at: number | undefined
  readonly selection: Selection | undefined
  readonly colourBy: ColourBy
  readonly search: string
  /** The open list, and the replay's speed as a multiple of real time. Undefined leaves them to the run. */
  readonly tab?: Tab | undefined
  readonly speed?: number | undefined
}

const TABS = ['overview', 'peers', 'events', 'alerts', 'run'] as const

export type Tab = (typeof TABS)[number]

export type Selection =
  | { readonly kind: 'peer'; readonly id: string }
  | { readonly kind: 'connection'; readonly a: string; readonly b: string }

const noLinkState: LinkState = { at: undefined, selection: undefined, colourBy: 'state', search: '' }

/** Longest search and id that a link may bring in. */
const MAX_TEXT = 256

const SPEED = { least: 1 / 4, most: 2 ** 20 }

/** Reads a URL's hash, and leaves out whatever is not understood. */
export function parseLink(hash: string): LinkState {
  const fields = new URLSearchParams(hash.replace(/^#/, ''))
  const text = (name: string) => fields.get(name)?.slice(0, MAX_TEXT) ?? ''
  const at = Number(fields.get('at') ?? Number.NaN)
  const colourBy = text('colour')
  const tab = TABS.find(each => each === text('tab'))
  const speed = Number(text('speed'))
  return {
    at: Number.isFinite(at) && at >= 0 ? at : undefined,
    selection: parseSelection(text('peer'), fields.getAll('between')),
    colourBy: isColourBy(colourBy) ? colourBy : noLinkState.colourBy,
    search: text('search'),
    ...(tab && { tab }),
    ...(speed >= SPEED.least && speed <= SPEED.most && { speed }),
  }
}

/** The hash of a state, with its `#`; empty where everything is as usual. */
export function formatLink({ at, selection, colourBy, search, tab, speed }: LinkState): string {
  const fields = new URLSearchParams()
  if (at !== undefined) fields.set('at', String(Math.round(at)))
  if (selection?.kind === 'peer') fields.set('peer', selection.id)
  if (selection?.kind === 'connection') for (const end of [selection.a, selection.b]) fields.append('between', end)
  if (colourBy !== noLinkState.colourBy) fields.set('colour', colourBy)
  if (search !== '') fields.set('search', search)
  if (tab) fields.set('tab', tab)
  if (speed) fields.set('speed', String(speed))
  const text = fields.toString()
  return text === '' ? '' : `#${text}`
}

function parseSelection(peer: string, between: readonly string[]): Selection | undefined {
  const [a, b] = between
  if (peer !== '') return { kind: 'peer', id: peer }
  if (a && b && a !== b && a.length <= MAX_TEXT && b.length <= MAX_TEXT) return { kind: 'connection', a, b }
  return undefined
}
