import { styleText } from 'node:util'
import { printable } from '../../tasks/format.ts'

export type Style = 'plain' | 'strong' | 'faint' | 'good' | 'bad' | 'accent'

/** Styles text for a terminal, or returns it unchanged. */
export type Paint = (text: string, style: Style) => string

const formats = {
  strong: 'bold',
  faint: 'dim',
  good: 'green',
  bad: 'red',
  accent: 'cyan',
} as const

export const plainPaint: Paint = text => text

export const colorPaint: Paint = (text, style) =>
  style === 'plain' || text === '' ? text : styleText(formats[style], text, { validateStream: false })

/** The members of a terminal stream that describe its colours. */
export interface ColorStream {
  isTTY?: boolean
  hasColors?(count: number, env: object): boolean
}

/**
 * Returns a `Paint` that colours text if the stream is a terminal with colours, unless NO_COLOR (no-color.org) is set.
 */
export function paintFor(stream: ColorStream, env: Readonly<Record<string, string | undefined>>): Paint {
  if (env.NO_COLOR || !stream.isTTY) return plainPaint
  return stream.hasColors?.(16, env) ? colorPaint : plainPaint
}

/** A piece of a terminal line in one style. */
export interface Span {
  text: string
  style: Style
}

export function span(text: string, style: Style = 'plain'): Span {
  return { text: printable(text), style }
}

const WIDE =
  /[\p{Emoji_Presentation}\u1100-\u115f\u2e80-\u303e\u3041-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6\u{20000}-\u{3fffd}]/u

/** Returns a code point's columns on a terminal: none for a combining mark, two for East Asian wide forms and emoji. */
function codePointWidth(point: string): number {
  if (/\p{M}/u.test(point)) return 0
  return WIDE.test(point) ? 2 : 1
}

export function textWidth(text: string): number {
  let width = 0
  for (const point of text) width += codePointWidth(point)
  return width
}

/** Cuts a text to at most `columns` columns, with an ellipsis if it was cut. */
export function truncate(text: string, columns: number): string {
  if (textWidth(text) <= columns) return text
  if (columns < 1) return ''
  let cut = ''
  let width = 0
  for (const point of text) {
    width += codePointWidth(point)
    if (width > columns - 1) break
    cut += point
  }
  return `${cut}…`
}

/** Pads to `columns` with spaces, on the right or (negative) on the left. Truncates longer text. */
export function pad(text: string, columns: number): string {
  const cut = truncate(text, Math.abs(columns))
  const gap = ' '.repeat(Math.abs(columns) - textWidth(cut))
  return columns < 0 ? gap + cut : cut + gap
}

/** Joins spans into one line of at most `columns` columns. Widths are measured before colours are added. */
export function renderLine(spans: readonly Span[], columns: number, paint: Paint): string {
  let left = columns
  let line = ''
  for (const { text, style } of spans) {
    if (left <= 0) break
    const cut = truncate(text, left)
    line += paint(cut, style)
    left -= textWidth(cut)
  }
  return line
}

/** Appends as many whole fields to `head` as fit, two columns apart. The first field is always included. */
export function fitFields(
  head: readonly Span[],
  fields: readonly (readonly Span[] | undefined)[],
  columns: number,
): Span[] {
  const line = [...head]
  let width = spansWidth(head)
  let first = true
  for (const field of fields) {
    if (!field) continue
    const needed = spansWidth(field) + (first ? 0 : 2)
    if (!first && width + needed > columns) continue
    if (!first) line.push(span('  '))
    line.push(...field)
    width += needed
    first = false
  }
  return line
}

export function spansWidth(spans: readonly Span[]): number {
  return spans.reduce((sum, { text }) => sum + textWidth(text), 0)
}
