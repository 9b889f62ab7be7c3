import { element, setAttributes, setText } from '../../../browser/element.ts'
import type { PeerState } from '../../api/state.ts'
import type { PeerStatus } from '../graph/picture.ts'
import { columns, type Moment, matches } from './columns.ts'
import { sortedTable } from './sorted-table.ts'

/** The peers that a search finds, as a table. */
export interface PeersTable {
  show(peers: Iterable<PeerState>, view: TableView): void
}

interface TableView extends Moment {
  readonly selected: string | undefined
  readonly search: string
  statusOf(peer: PeerState): PeerStatus
}

export function peersTable(pane: HTMLElement, select: (id: string) => void): PeersTable {
  const table = sortedTable<PeerState, TableView>(pane, {
    caption: 'Peers.',
    columns,
    order: { by: 'name', descending: false },
    fill(row, peer, { selected, statusOf }) {
      const chosen = String(peer.id === selected)
      setAttributes(row, {
        'data-peer': peer.id,
        'data-presence': peer.presence,
        'data-status': statusOf(peer),
        'aria-selected': chosen,
      })
      const button = row.cells[0]!.firstElementChild ?? row.cells[0]!.appendChild(newButton())
      setText(button, peer.name)
      setAttributes(button, { title: peer.id, 'aria-pressed': chosen })
    },
  })
  const nothing = element('p', {}, 'No peers yet.')
  pane.append(nothing)

  function newButton(): HTMLButtonElement {
    const button = element('button', { type: 'button' })
    button.addEventListener('click', () => {
      const id = button.closest('tr')?.dataset.peer
      if (id !== undefined) select(id)
    })
    return button
  }

  return {
    show(peers, view) {
      const { search } = view
      const found = [...peers].filter(peer => search === '' || matches(peer, search))
      table.show(found, view)
      nothing.hidden = found.length > 0
      setText(nothing, search === '' ? 'No peers yet.' : `No peer matches “${search}”.`)
    },
  }
}
