/**
 * Writes SVG and HTML as text. All user text passes through `escapeText`.
 *
 * Reports draw their charts with this folder's own code. Vega-Lite 6.5 would save about 400 lines, but installs 80
 * packages (25 MB). Its light and dark colours work only in browsers, its legends are cut off on narrow pages, screen
 * readers get a label per point instead of a sentence per chart, and the same records do not give the same bytes.
 * Reconsider this when reports need a new kind of chart, or more interaction.
 */

export type Attributes = Readonly<Record<string, string | number | undefined>>

/** An element. Coordinates are rounded to hundredths of a pixel, so that every machine writes the same bytes. */
export function element(name: string, attributes: Attributes, ...content: readonly string[]): string {
  const written = Object.entries(attributes)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => ` ${key}="${typeof value === 'number' ? coordinate(value) : escapeText(value!)}"`)
    .join('')
  return content.length === 0 ? `<${name}${written}/>` : `<${name}${written}>${content.join('')}</${name}>`
}

export function text(x: number, y: number, content: string, attributes: Attributes = {}): string {
  return element('text', { x, y, ...attributes }, escapeText(content))
}

export function escapeText(content: string): string {
  return content
    .replace(/[^\P{Cc}\n\t]/gu, '\ufffd')
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&quot;')
}

export function coordinate(value: number): string {
  return String(Math.round(value * 100) / 100 + 0)
}

/** An upper bound of a text's width in pixels, for common sans-serif fonts. DejaVu Sans is about the widest. */
export function estimatedWidth(content: string, size: number): number {
  let ems = 0
  for (const character of content) {
    if (/[iIjl.,:;|'\s()[\]]/.test(character)) ems += 0.38
    else if (/[mwMW%@×+−=<>≤≥]/.test(character)) ems += 0.9
    else ems += 0.63
  }
  return ems * size
}

/** The text, shortened with an ellipsis to at most `width` pixels. */
export function fitted(content: string, size: number, width: number): string {
  if (estimatedWidth(content, size) <= width) return content
  const characters = [...content]
  while (characters.length > 1 && estimatedWidth(`${characters.join('')}…`, size) > width) characters.pop()
  return `${characters.join('').trimEnd()}…`
}
