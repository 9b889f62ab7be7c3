import { type Comparison, comparisonTables } from '../../tasks/compare/comparison.ts'
import { textsOf } from '../../tasks/compare/comparison-page.ts'
import { printable } from '../../tasks/format.ts'
import { truncate } from '../terminal/line.ts'
import { pairs, table } from '../terminal/table.ts'

/** The most characters of one text that a terminal shows, counted in columns. The page has all of it. */
const LONGEST = 1000

/** Formats the result of `murmur evaluate` with several models for a terminal: sample answers, then scores. */
export function comparisonText(comparison: Comparison): string {
  const samples = textsOf(comparison).map(texts =>
    pairs(texts.map(([label, text]) => [printable(label), truncate(text, LONGEST)])),
  )
  const tables = comparisonTables(comparison).map(({ heading, titles, rows }) => [
    printable(heading),
    ...table(titles, rows),
  ])
  return [...samples, ...tables].map(lines => lines.join('\n')).join('\n\n')
}
