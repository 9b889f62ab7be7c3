import { element, icon, SVG, setAttributes, withCode } from '../../browser/element.ts'
import { bytes, duration, quantity, whole } from '../../browser/format.ts'
import type { PeerDetail } from '../api/peer-detail.ts'
import { connectionFacts, peerFacts } from './facts.ts'
import { factList } from './graph/hover-card.ts'
import { connectionKey } from './graph/picture.ts'
import type { Selection } from './link-state.ts'
import { momentOf, peerNames, type SwarmModel } from './swarm-model.ts'
import { updateChildren } from './update-children.ts'

/** The card over the graph that describes the selection. It shows what hovering does, but needs no pointer. */
export interface DetailCard {
  /** @param detail the selected peer's curve and warnings at the model's moment, once they are known */
  show(model: SwarmModel, selection: Selection | undefined, detail: PeerDetail | undefined): void
}

const MAX_PARTNERS = 40

export function detailCard(card: HTMLElement, select: (selection: Selection | undefined) => void): DetailCard {
  const title = element('h2', { tabindex: -1 })
  const close = element('button', { type: 'button', 'aria-label': 'Close' }, icon('close'))
  const about = element('div')
  const curve = element('div')
  const others = element('div')
  card.append(element('header', {}, title, close), about, curve, others)
  close.addEventListener('click', () => select(undefined))
  card.addEventListener('keydown', event => event.key === 'Escape' && select(undefined))
  others.addEventListener('click', event => {
    const button = (event.target as Element).closest<HTMLElement>('button[data-partner]')
    const [a, b] = button?.dataset.partner?.split('|') ?? []
    if (a && b) select({ kind: 'connection', a, b })
  })

  return {
    show(model, selection, detail) {
      card.hidden = selection === undefined
      const focused = (document.activeElement as HTMLElement | null)?.dataset.partner
      if (selection?.kind === 'peer') peer(model, selection.id)
      else if (selection) connection(model, selection.a, selection.b)
      curve.replaceChildren(...(detail ? [...sparkline(detail.lossCurve.means), ...warningRows(detail.warnings)] : []))
      // A row moves, and so loses the focus, when a new partner is listed above it.
      if (focused) others.querySelector<HTMLElement>(`button[data-partner="${CSS.escape(focused)}"]`)?.focus()
    },
  }

  function peer(model: SwarmModel, id: string): void {
    const known = model.peers.get(id)
    setTitle(known?.name ?? id)
    updateChildren(others, ...partners(model, id))
    if (!known) {
      updateChildren(about, element('p', {}, 'This peer is not known at this moment.'))
      return
    }
    updateChildren(
      about,
      element('p', { class: 'id' }, id),
      factList(peerFacts(known, momentOf(model))),
      ...(known.lastWarning === null ? [] : [element('p', {}, ...withCode(`⚠ ${known.lastWarning}`))]),
    )
  }

  function connection(model: SwarmModel, a: string, b: string): void {
    const nameOf = peerNames(model)
    const edge = model.edges.get(connectionKey(a, b))
    setTitle(`${nameOf(a)} ↔ ${nameOf(b)}`)
    others.replaceChildren()
    updateChildren(
      about,
      edge
        ? factList(connectionFacts(edge, model.time ?? 0))
        : element('p', {}, 'These two have not exchanged by this moment.'),
    )
  }

  function setTitle(text: string): void {
    if (title.textContent !== text) title.textContent = text
    setAttributes(card, { 'aria-label': text })
  }
}

/** Lists the peers that a peer exchanged with, by name, so that no row moves from under the pointer at each exchange. */
function partners(model: SwarmModel, id: string): HTMLElement[] {
  const edges = [...model.edges.values()].filter(edge => edge.a === id || edge.b === id)
  if (edges.length === 0) return []
  const nameOf = peerNames(model)
  const rows = edges
    .toSorted((x, y) => y.lastAt - x.lastAt || (x.a + x.b < y.a + y.b ? -1 : 1))
    .slice(0, MAX_PARTNERS)
    .map(edge => ({ edge, key: connectionKey(edge.a, edge.b), name: nameOf(edge.a === id ? edge.b : edge.a) }))
    .toSorted((x, y) => x.name.localeCompare(y.name, 'en', { numeric: true }) || (x.key < y.key ? -1 : 1))
    .map(({ edge, key, name }) => {
      const button = element('button', { type: 'button', 'data-partner': key }, name)
      return element(
        'tr',
        { 'data-key': key },
        element('th', { scope: 'row' }, button),
        ...[
          whole(edge.ok),
          bytes(edge.bytes),
          duration(edge.roundTripMs),
          quantity(edge.staleness),
          quantity(edge.consensusDistance),
        ].map(text => element('td', {}, text)),
      )
    })
  const heads = ['Peer', 'Done', 'Bytes', 'Trip', 'Stale', 'Cons.'].map(text => element('th', { scope: 'col' }, text))
  const more = edges.length > MAX_PARTNERS ? ` (the latest ${MAX_PARTNERS} of ${whole(edges.length)})` : ''
  return [
    element('h3', {}, `Partners${more}`),
    element('table', {}, element('thead', {}, element('tr', {}, ...heads)), element('tbody', {}, ...rows)),
  ]
}

function sparkline(means: readonly (number | null)[]): Element[] {
  const known = means.filter(mean => mean !== null)
  if (known.length < 2) return []
  const low = Math.min(...known)
  const height = Math.max(...known) - low || 1
  const svg = document.createElementNS(SVG, 'svg')
  setAttributes(svg, { class: 'curve', viewBox: '0 0 128 32', preserveAspectRatio: 'none', role: 'img' })
  svg.setAttribute('aria-label', 'Training loss over its steps')
  const line = document.createElementNS(SVG, 'polyline')
  const points = known.map(
    (mean, i) => `${((128 * i) / (known.length - 1)).toFixed(1)},${(30 - (28 * (mean - low)) / height).toFixed(1)}`,
  )
  line.setAttribute('points', points.join(' '))
  svg.append(line)
  return [element('h3', {}, 'Training loss over its steps'), svg]
}

function warningRows(warnings: Readonly<Record<string, number>>): HTMLElement[] {
  const rows = Object.entries(warnings).map(([reason, n]): [string, string] => [reason, whole(n)])
  return rows.length === 0 ? [] : [element('h3', {}, 'Warnings'), factList(rows)]
}
