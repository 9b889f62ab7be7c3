import { element, setAttributes, setText } from '../../../browser/element.ts'
import { whole } from '../../../browser/format.ts'
import { type Order, sortRows, type TableColumn } from './table-column.ts'

export interface TableInit<T, Context> {
  readonly caption: string
  readonly columns: readonly TableColumn<T, Context>[]
  readonly order: Order
  /** Fills the first cell, which is the row's heading, and marks the row. */
  fill(row: HTMLTableRowElement, value: T, context: Context): void
}

const ROWS = 50

/** A table that sorts by any column and shows a page of rows at a time. The first column is the heading of each row. */
export function sortedTable<T, Context = void>(
  pane: HTMLElement,
  init: TableInit<T, Context>,
): { show(rows: readonly T[], context: Context): void } {
  const { columns } = init
  let { order } = init
  let page = 0
  let shown: readonly T[] = []
  let context: Context

  const body = element('tbody')
  const heads = columns.map(column => {
    const button = element('button', { type: 'button', title: column.title }, column.label)
    button.addEventListener('click', () => sortBy(column))
    return element('th', { scope: 'col', 'data-key': column.key, ...looks(column) }, button)
  })
  const table = element(
    'table',
    {},
    element('caption', { class: 'unseen' }, `${init.caption} The buttons in the headings sort.`),
    element('thead', {}, element('tr', {}, ...heads)),
    body,
  )
  const range = element('span')
  const back = element('button', { type: 'button' }, 'Earlier rows')
  const on = element('button', { type: 'button' }, 'Further rows')
  const pager = element('div', { class: 'pager' }, back, range, on)
  pane.append(table, pager)
  back.addEventListener('click', () => turn(-1))
  on.addEventListener('click', () => turn(1))

  function sortBy({ key, words }: TableColumn<T, Context>): void {
    order = { by: key, descending: order.by === key ? !order.descending : words !== true }
    turn(-page)
  }

  function turn(pages: number): void {
    page += pages
    render()
  }

  function render(): void {
    const pages = Math.max(1, Math.ceil(shown.length / ROWS))
    page = Math.min(Math.max(page, 0), pages - 1)
    const rows = sortRows(shown, columns, order).slice(page * ROWS, (page + 1) * ROWS)
    setAttributes(table, { 'aria-rowcount': shown.length + 1, hidden: shown.length === 0 })
    for (const head of heads) {
      const sorted = head.dataset.key === order.by && (order.descending ? 'descending' : 'ascending')
      setAttributes(head, { 'aria-sort': sorted })
    }
    fill(rows)
    columns.forEach((column, c) => {
      if (column.labelIn && shown.length > 0) setText(heads[c]!.firstElementChild!, column.labelIn(context))
      if (!column.optional) return
      const hidden = shown.every(row => column.sortBy(row) === null)
      for (const row of table.rows) setAttributes(row.cells[c]!, { hidden })
    })
    pager.hidden = pages === 1
    back.disabled = page === 0
    on.disabled = page === pages - 1
    setText(range, `${whole(page * ROWS + 1)} to ${whole(page * ROWS + rows.length)} of ${whole(shown.length)}`)
  }

  /** Fills the table's rows. They are reused, so that focus stays while numbers change. */
  function fill(rows: readonly T[]): void {
    while (body.rows.length > rows.length) body.deleteRow(-1)
    rows.forEach((each, i) => {
      const row = body.rows[i] ?? body.appendChild(newRow())
      setAttributes(row, { 'aria-rowindex': page * ROWS + i + 2 })
      init.fill(row, each, context)
      columns.slice(1).forEach((column, c) => {
        setText(row.cells[c + 1]!, column.text(each, context))
      })
    })
  }

  function newRow(): HTMLTableRowElement {
    const cells = columns.slice(1).map(column => element('td', looks(column)))
    return element('tr', {}, element('th', { scope: 'row' }), ...cells)
  }

  render()
  return {
    show(rows, next) {
      shown = rows
      context = next
      render()
    },
  }
}

function looks({ words, room }: TableColumn<never, never>): { class?: string; 'data-room'?: string } {
  return { ...(words && { class: 'words' }), ...(room && { 'data-room': room }) }
}
