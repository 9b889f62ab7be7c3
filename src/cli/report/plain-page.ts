import { element, escapeText } from '../../experiment/figure/svg.ts'
import { pageStyle } from '../../experiment/report/page-style.ts'

export const tag = (name: string, text: string, attributes = {}): string => element(name, attributes, escapeText(text))

export function pageTable(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const row = ([name, ...cells]: readonly string[]): string =>
    element('tr', {}, tag('th', name!, { scope: 'row' }), ...cells.map(cell => tag('td', cell.replace(' -> ', ' → '))))
  const head = element('thead', {}, element('tr', {}, ...titles.map(each => tag('th', each, { scope: 'col' }))))
  return element('div', { class: 'scroll' }, element('table', {}, head, element('tbody', {}, '', ...rows.map(row))))
}

/** One file that can neither run scripts nor load anything. */
export const plainPage = (title: string, body: readonly string[], style: string): string => `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
${tag('title', title)}<style>${pageStyle}${style}</style></head>
<body><main>${[tag('h1', title), ...body].join('\n')}</main></body></html>
`
