import { styleText } from 'node:util'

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
