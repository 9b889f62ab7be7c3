import { relative, sep } from 'node:path'
import { answersByKind } from '../../compute/data/personal/detail-counts.ts'
import { detailCountText, placeholdersText } from '../../core/events/personal-details.ts'
import { countText } from '../../tasks/data/answer-counts.ts'
import type { DataReport } from '../../tasks/data/data-report.ts'
import type { Paint } from '../terminal/line.ts'
import { withoutControls } from '../terminal/output.ts'
import { pairs, table } from '../terminal/table.ts'

const MOST_FILES = 12
const MOST_ANSWERS = 12
const MOST_PLACES = 3
const MOST_CHARACTERS = 400

/** Renders the report of `murmur data` for people. */
export function dataText(report: DataReport, paint: Paint): string {
  const { content, files, lengths, warnings, samples, unused, answers, context } = report
  const rows = files
    .slice(0, MOST_FILES)
    .map(({ path, format, schema, fields = {}, count }) => [
      relative('.', path).startsWith('..') ? path : relative('.', path),
      schema ? `${format}: ${schema}` : format,
      Object.values(fields).flat().join(', '),
      count,
    ])
  const limit = context ? `${context} tokens` : 'not applied: --base or --run shows which examples are too long'
  const totals = pairs([
    [content, `${report.count}${unused > 0 ? `, and ${unused} not used` : ''}`],
    ['tokens', `${report.tokens}, of which ${report.trainedTokens} are trained (tokenizer: ${report.tokenizer})`],
    ['length', `min ${lengths.min}, median ${lengths.median}, 95th percentile ${lengths.p95}, max ${lengths.max}`],
    ...(context === undefined ? [] : [['context', limit] as const]),
  ])
  const marked = samples.map(({ spans }) =>
    spans.map(({ text, trained }) => (trained ? paint(`«${shortened(text)}»`, 'good') : shortened(text))).join(''),
  )
  return [
    [
      ...table(['file', 'format', 'fields', content], rows),
      ...(files.length > rows.length ? [`and ${files.length - rows.length} more files`] : []),
    ],
    totals,
    answers
      ? [
          `Answers: ${answers.slice(0, MOST_ANSWERS).map(countText).join(', ')}${answers.length > MOST_ANSWERS ? ` and ${answers.length - MOST_ANSWERS} more` : ''}`,
        ]
      : [],
    detailLines(report.personalDetails),
    warnings.map(warning => paint(warning, 'bad')),
    samples.length > 0 ? [`The first ${content}, with «trained tokens» marked:`] : [],
    ...marked.map(text => text.split('\n').map(line => `  ${line}`)),
  ]
    .filter(lines => lines.length > 0)
    .map(lines => lines.join('\n'))
    .join('\n\n')
}

function detailLines({ found, replaced }: DataReport['personalDetails']): string[] {
  if (found.length === 0) return replaced ? ['Found nothing to redact'] : []
  const here = process.cwd() + sep
  const rows = found.map(({ kind, count, places }) => {
    const shown = places.slice(0, MOST_PLACES).map(place => (place.startsWith(here) ? place.slice(here.length) : place))
    return [detailCountText(kind, count), shown.join('; ') + (places.length > shown.length ? '; ...' : '')]
  })
  const inAnswers = placeholdersText({ answers: answersByKind(found), replaced })
  return table([replaced ? 'replaced by placeholders' : 'found', 'where'], rows).concat(inAnswers ?? [])
}

function shortened(text: string): string {
  const half = MOST_CHARACTERS / 2
  return withoutControls(text.length > MOST_CHARACTERS ? `${text.slice(0, half)} ... ${text.slice(-half)}` : text)
}
