import { printable } from '../../tasks/format.ts'
import { pad, textWidth } from './line.ts'

/** Lays out rows in aligned columns, each as wide as its widest cell. Numbers align to the right. */
export function table(titles: readonly string[], rows: readonly (readonly (string | number)[])[]): string[] {
  const texts = rows.map(row => row.map(cell => printable(String(cell))))
  const widths = titles.map((title, i) => Math.max(textWidth(title), ...texts.map(row => textWidth(row[i] ?? ''))))
  const right = titles.map((_, i) => rows.length > 0 && rows.every(row => typeof row[i] === 'number'))
  const line = (cells: readonly string[]) =>
    cells
      .map((cell, i) => pad(cell, right[i] ? -widths[i]! : widths[i]!))
      .join('  ')
      .trimEnd()
  return [line(titles), ...texts.map(line)]
}

/** Lays out a table with as many columns, from the left, as fit into the width `room`, but at least the first two. */
export function tableWithin(
  room: number,
  titles: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): string[] {
  const lines = table(titles, rows)
  if (titles.length <= 2 || lines.every(line => textWidth(line) <= room)) return lines
  return tableWithin(
    room,
    titles.slice(0, -1),
    rows.map(row => row.slice(0, titles.length - 1)),
  )
}

/** Lays out names and values, one pair per line. Omits undefined values. */
export function pairs(entries: readonly (readonly [name: string, value: string | undefined])[]): string[] {
  const present = entries.filter(([, value]) => value !== undefined)
  const width = Math.max(...present.map(([name]) => name.length))
  return present.map(([name, value]) => `${name.padEnd(width)}  ${printable(value!)}`)
}
