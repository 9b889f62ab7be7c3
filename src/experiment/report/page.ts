import { sum } from 'd3-array'
import type { CellRecord } from '../cell-record.ts'
import { inlineSvg } from '../figure/drawing.ts'
import { formatDuration } from '../figure/format.ts'
import { element, escapeText as escapeMarkup } from '../figure/svg.ts'
import { marker } from '../figure/theme.ts'
import { LOSS, measuredScore, plainScore, type Score, targetScoreOf } from '../score.ts'
import type { Analysis, GroupResult } from './analysis.ts'
import { answer } from './answer.ts'
import type { ArmResult } from './arm-result.ts'
import { describeConditions } from './condition-groups.ts'
import { mixesAlone } from './consensus.ts'
import { consensusAcross } from './consensus-tables.ts'
import { type Figure, mainFigureId } from './figures.ts'
import { groupTables } from './group-tables.ts'
import { withoutLocalPaths } from './local-paths.ts'
import { pageScript, pageStyle } from './page-style.ts'
import { lossUnit, onSet, targetName } from './report-specification.ts'
import { describeCoverage, describeScored, failureWarnings, setupWarnings } from './setup-notes.ts'
import { siteTable } from './site-tables.ts'
import { formatOf, type Table } from './table.ts'
import { tuningNotes, tuningTables } from './tuning-notes.ts'
import { waitNotes } from './wait-notes.ts'

/** A figure and the path of its file. */
export type PageFigure = Figure & { readonly path: string }

export interface PageFigures {
  /** Figures that compare the groups with each other. */
  readonly across: readonly PageFigure[]
  readonly groups: readonly { readonly result: GroupResult; readonly figures: readonly PageFigure[] }[]
}

const WIDE = 640
/** The width of a compact figure, with which three main figures fit side by side on a laptop. */
const COMPACT = 440
const NARROW = 360
/** Cells with more characters may take several lines. */
const LONG = 28
const policy = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'"

const escapeText = (text: string): string => escapeMarkup(withoutLocalPaths(text))

/** The report as one self-contained HTML file. */
export function page(analysis: Analysis, { across, groups }: PageFigures): string {
  const { specification } = analysis
  const isMain = ({ id }: Figure) => id === mainFigureId(specification)
  const main = groups.flatMap(({ result, figures }) =>
    figures.filter(isMain).map(each => ({ ...each, heading: result.label })),
  )
  return [
    '<!doctype html>',
    '<html lang="en">',
    '<head>',
    '<meta charset="utf-8">',
    '<meta name="viewport" content="width=device-width, initial-scale=1">',
    `<meta http-equiv="Content-Security-Policy" content="${policy}">`,
    `<title>${escapeText(specification.name)}: murmur experiment</title>`,
    `<style>${pageStyle}</style>`,
    '</head>',
    '<body>',
    '<main>',
    `<p class="faint">murmur experiment ${escapeText(specification.name)}</p>`,
    `<h1>${escapeText(specification.question)}</h1>`,
    ...answer(analysis)
      .split('\n')
      .map(line => `<p class="answer">${escapeText(line)}</p>`),
    main.length > 0 ? element('section', { class: 'opening' }, figureGrid(main, main.length > 2 ? COMPACT : WIDE)) : '',
    specification.description ? `<p>${escapeText(specification.description)}</p>` : '',
    findings([
      ...(specification.findings ?? []),
      ...failureWarnings(analysis),
      ...setupWarnings(analysis),
      ...tuningNotes(analysis).warnings,
      ...waitNotes(analysis),
    ]),
    facts(analysis),
    groups.length === 0 ? '<p>No cell has finished yet.</p>' : '',
    acrossSection(across, analysis),
    ...groups.map(({ result, figures }) => section(result, figures)),
    method(analysis),
    '</main>',
    `<script>${pageScript}</script>`,
    '</body>',
    '</html>',
    '',
  ]
    .filter((line, i, lines) => line !== '' || i === lines.length - 1)
    .join('\n')
}

function facts({ specification, records, common, groups }: Analysis): string {
  const { baseline, seeds, margin, target, arms } = specification
  const runs = groups.flatMap(group => group.arms.map(arm => arm.runs))
  const apart = records.filter(record => record.differentModels).length
  const counted = [
    `${records.length} of ${Math.max(
      sum(runs, each => each.planned),
      arms.length * seeds.length,
    )} done`,
    sum(runs, each => each.censored) > 0
      ? `${sum(runs, each => each.censored)} missed the ${targetName(specification)} (kept as censored)`
      : '',
    sum(runs, each => each.failed) > 0 ? `${sum(runs, each => each.failed)} failed` : '',
    apart > 0 ? `${apart} ended with different models and ${apart > 1 ? 'are' : 'is'} not ranked` : '',
  ]
  const goal = targetScoreOf(specification)
  const unit = lossUnit(specification, ' *')
  const commits = [...new Set(records.map(({ versions }) => versions.commit ?? 'unknown'))].sort()
  const versions = [...new Set(records.map(record => record.versions.murmur))].sort()
  const wall = sum(records, record => record.summary.wallSeconds)
  return element(
    'dl',
    {},
    ...[
      ['Cells', counted.filter(part => part !== '').join(', ')],
      ['Baseline', baseline],
      ['Seeds', seeds.join(', ')],
      ['Conditions', describeConditions(common)],
      ['Data', describeCoverage(records)],
      ['Scored on', describeScored(records)],
      [
        `Target ${goal.name}`,
        target === undefined
          ? ''
          : `${goal.isShare ? formatOf(goal).tick(target) : target}${goal.name === LOSS.name ? unit : ''}`,
      ],
      ['Margin', margin === undefined ? '' : describeMargin(margin, unit, records)],
      ['Commit', commits.join(', ')],
      ['Version', versions.map(version => `murmur ${version}`).join(', ')],
      ['Computed in', records.length > 0 ? `${formatDuration(wall)}, summed over cells` : ''],
    ]
      .filter(([, value]) => value !== '')
      .map(([name, value]) => `<dt>${escapeText(name!)}</dt><dd>${escapeText(value!)}</dd>`),
  )
}

/** Says whether the margin was declared before the runs, as the records have it. */
function describeMargin(margin: number, unit: string, records: readonly CellRecord[]): string {
  const declared = [...new Set(records.map(record => record.margin))]
  const others = declared.filter(other => other !== undefined && other !== margin)
  const text = `${margin}${unit}`
  if (others.length > 0) return `${text}, changed after the runs, from ${others.join(' and ')}`
  // A record without a margin was written before the file had one.
  return declared.length === 1 && declared[0] === margin ? `${text}, declared before the runs` : text
}

function acrossSection(figures: readonly PageFigure[], analysis: Analysis): string {
  const found = consensusAcross(analysis)
  if (figures.length === 0 && !found) return ''
  const title = `<h2>Across ${escapeText(analysis.varying.join(', '))}</h2>\n`
  return element('section', {}, title, found ? renderTable(found) : '', figureGrid(figures))
}

function findings(sentences: readonly string[]): string {
  return sentences.length === 0 ? '' : element('ul', {}, ...sentences.map(text => `<li>${escapeText(text)}</li>`))
}

function section(result: GroupResult, figures: readonly PageFigure[]): string {
  return element(
    'section',
    {},
    `<h2>${escapeText(result.label || 'Results')}</h2>\n`,
    ...groupTables(result).map(renderTable),
    ...tuningTables(result).map(renderTable),
    failures(result),
    ...result.arms.map(arm => sitesOf(arm, figures, plainScore(measuredScore(result.specification)))),
    figureGrid(figures.filter(({ arm }) => arm === undefined)),
  )
}

function sitesOf(arm: ArmResult, figures: readonly PageFigure[], score: Score): string {
  const table = siteTable(arm, score)
  if (!table) return ''
  const curves = figureGrid(figures.filter(figure => figure.arm === arm.name))
  return `<details><summary>${escapeText(arm.name)}: each site’s data, curve and score</summary>${curves}${renderTable(table)}</details>\n`
}

function figureGrid(figures: readonly (PageFigure & { heading?: string })[], width = WIDE): string {
  const shown = figures.map(
    ({ draw, path, heading }) =>
      `<figure>${heading ? `<h2>${escapeText(heading)}</h2>` : ''}${inlineSvg(draw(width), 'wide')}${inlineSvg(draw(NARROW), 'narrow')}` +
      `<figcaption><a href="${escapeText(path)}">SVG</a></figcaption></figure>\n`,
  )
  return `<div class="figures${width === COMPACT ? ' compact' : ''}">\n${shown.join('')}</div>`
}

function renderTable({ caption, titles, rows }: Table): string {
  const head = titles.map(title => `<th scope="col">${escapeText(title)}</th>`).join('')
  const body = rows.map(({ arm, cells }) => {
    const key = element(
      'svg',
      { class: 'figure key', viewBox: '-7 -7 14 14', 'aria-hidden': 'true' },
      marker(arm.index, 0, 0, 5),
    )
    const columns = cells.map(cell => `<td${cellClass(cell)}>${escapeText(cell)}</td>`).join('')
    return `<tr><th scope="row">${key}${escapeText(arm.name)}</th>${columns}</tr>\n`
  })
  return `<h3>${escapeText(caption)}</h3>\n<div class="scroll" tabindex="0"><table aria-label="${escapeText(caption)}"><thead><tr>${head}</tr></thead>\n<tbody>\n${body.join('')}</tbody></table></div>\n`
}

/** Returns a table cell's class attribute. A verdict's colour repeats its word. */
function cellClass(cell: string): string {
  if (cell.length > LONG) return ' class="long"'
  if (cell.startsWith('non-inferior')) return ' class="good"'
  return cell.startsWith('inferior') ? ' class="bad"' : ''
}

function failures({ arms }: GroupResult): string {
  const failed = arms.flatMap(arm => arm.failed)
  if (failed.length === 0) return ''
  const items = failed.map(({ arm, seed, reason }) => `<li>${escapeText(`${arm}, seed ${seed}: ${reason}`)}</li>`)
  return `<details><summary>${failed.length === 1 ? '1 run' : `${failed.length} runs`} failed</summary><ul>${items.join('')}</ul></details>\n`
}

const howTrainingReads = (
  model: string,
): string => `<p>Every arm ran with the same seeds. Differences and ratios are computed seed by seed. Losses are those of the
${model}, interpolated linearly between evaluations. Brackets contain 95% intervals of the mean by
Student’s t; a single seed has none. A run that never reached the target counts as “more than it spent”, and results computed
from it are bounds.</p>`

const SITES_MODELS =
  'sites’ own models, and at the end of the models that they left with, in the unit of the script’s <code>evaluate</code>'

const howMixingReads = `<p>Nothing was trained. Every peer starts with a vector of normal random values. A round averages the vectors exactly, in the
pairs or groups of the arm’s topology, except where an exchange fails. Ξ is the consensus distance, the mean of ‖xᵢ − x̄‖² over peers;
Ξ₀ is its initial value. Peers have reached consensus after the first round with Ξ below a billionth of Ξ₀. “Remains after a round” is the
geometric mean of Ξ after a round divided by Ξ before it, over the rounds until consensus; 0 means consensus after one round. “>”: the
peers did not reach consensus in the rounds made. Intervals are 95% intervals of the mean over seeds by Student’s t.</p>`

function method({ specification, groups }: Analysis): string {
  const { margin } = specification
  const mixing = groups.length > 0 && groups.every(mixesAlone)
  return `<h2>How to read this</h2>
${mixing ? howMixingReads : howTrainingReads(specification.command ? SITES_MODELS : onSet(specification, 'averaged model on the validation set'))}
${margin === undefined ? '' : `<p>Non-inferior: the whole interval of the difference lies below the margin of ${margin}${lossUnit(specification, ' *', 'nats')}, and no seed is missing. Inferior: the whole interval lies above the margin. Inconclusive: neither.</p>`}
<p>Data: <a href="records.csv">records.csv</a> (every evaluation), <a href="summary.csv">summary.csv</a> (every arm),
<a href="sites.csv">sites.csv</a> (every site), <a href="cells.json">cells.json</a> (everything), <a href="specification.yaml">specification.yaml</a>.</p>
<details><summary>Specification</summary><pre>${escapeText(specification.text)}</pre></details>`
}
