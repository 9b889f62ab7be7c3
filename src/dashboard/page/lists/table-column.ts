/**
 * A column of a sorted table.
 * @typeParam Context what a cell's text depends on beside the row, such as the moment shown
 */
export interface TableColumn<T, Context = void> {
  readonly key: string
  readonly label: string
  /** Replaces the label once there are rows, where it depends on the run. */
  labelIn?(context: Context): string
  /** Longer words for the heading, where the label is short. */
  readonly title?: string
  /** Whether the column holds text, which aligns to the left, and sorts from A to Z first. */
  readonly words?: boolean
  /** How wide the table must be to show the column: see the style sheet. @default it is always shown */
  readonly room?: 'medium' | 'wide' | 'full'
  /** Whether the column is hidden while no row has a value. */
  readonly optional?: boolean
  sortBy(row: T): number | string | null
  text(row: T, context: Context): string
}

export interface Order {
  /** A column's key. */
  readonly by: string
  readonly descending: boolean
}

/** Returns the rows sorted. Unknown values come last in either direction, and equal ones retain their order. */
export function sortRows<T>(
  rows: readonly T[],
  columns: readonly Pick<TableColumn<T>, 'key' | 'sortBy'>[],
  { by, descending }: Order,
): T[] {
  const value = columns.find(({ key }) => key === by)?.sortBy ?? (() => null)
  const sign = descending ? -1 : 1
  return rows.toSorted((a, b) => {
    const [x, y] = [value(a), value(b)]
    if (x === null || y === null) return Number(x === null) - Number(y === null)
    if (typeof x === 'number' && typeof y === 'number') return sign * (x - y)
    return sign * String(x).localeCompare(String(y), 'en', { numeric: true })
  })
}
