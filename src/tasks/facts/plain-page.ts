import { element, escapeText } from '../../experiment/figure/svg.ts'
import { pageStyle } from '../../experiment/report/page-style.ts'

export const tag = (name: string, text: string, attributes = {}): string => element(name, attributes, escapeText(text))

/** Turns a message into an HTML element, with what it marks by backticks as code. All of the message is escaped. */
export const prose = (name: string, message: string): string =>
  element(
    name,
    {},
    message
      .split(/`([^`]+)`/)
      .map((text, i) => (i % 2 === 1 ? tag('code', text) : escapeText(text)))
      .join(''),
  )

export function pageTable(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const row = ([name, ...cells]: readonly string[]): string =>
    element(
      'tr',
      {},
      tag('th', name!, { scope: 'row' }),
      ...cells.map((cell, i) => tag('td', cell.replace(' -> ', ' → '), { 'data-title': titles[i + 1] ?? '' })),
    )
  const head = element('thead', {}, element('tr', {}, ...titles.map(each => tag('th', each, { scope: 'col' }))))
  return element('div', { class: 'scroll' }, element('table', {}, head, element('tbody', {}, '', ...rows.map(row))))
}

/** The style for phones, which have no room for all columns: each row becomes a list of named values. */
const PHONE_STYLE = `@media screen and (max-width:36rem){thead{display:none}
tr{display:flex;flex-wrap:wrap;column-gap:.8rem;padding:.3rem 0;border-bottom:1px solid var(--rule)}
td,th[scope=row]{padding:0;border:0;white-space:normal;text-align:left}th[scope=row]{flex:100%;max-width:none;font-weight:700}
td::before{content:attr(data-title) " ";color:var(--faint)}dl{display:block}dd{margin-bottom:.4rem}}`

/** Returns a whole HTML page in one file, which can neither run scripts nor load anything. */
export const plainPage = (title: string, body: readonly string[], style: string): string => `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
${tag('title', title)}<style>${pageStyle}${PHONE_STYLE}${style}</style></head>
<body><main>${[tag('h1', title), ...body].join('\n')}</main></body></html>
`
