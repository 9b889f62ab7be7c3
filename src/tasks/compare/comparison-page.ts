import { element } from '../../experiment/figure/svg.ts'
import { pageTable, plainPage, tag } from '../facts/plain-page.ts'
import { type Comparison, comparisonTables } from './comparison.ts'

const STYLE = `main{max-width:90rem}section{border-top:1px solid var(--rule);margin-top:1.4rem}
section p{white-space:pre-wrap;overflow-wrap:anywhere;margin:0}h3{color:var(--faint);font-weight:500;margin-top:.6rem;overflow-wrap:anywhere}
.answers{display:grid;grid-template-columns:repeat(auto-fit,minmax(15rem,1fr));gap:.6rem;margin-top:.6rem}
.answers div{background:var(--panel);border-radius:6px;padding:0 .8rem .6rem}`

type Labelled = [label: string, text: string]

/** Returns the prompt, the reference and the answers of each sample. */
export const textsOf = ({ models, samples }: Comparison): Labelled[][] =>
  samples.map(({ prompt, reference, answers }) => [
    ['prompt', prompt],
    ['reference', reference],
    ...answers.map(({ text, ended }, i): Labelled => [`${models[i]!.model}${ended ? '' : ' (answer cut off)'}`, text]),
  ])

/** Returns the page of `murmur evaluate --html`, with the models' answers side by side. */
export function comparisonPage(comparison: Comparison): string {
  const box = ([label, text]: Labelled): string => element('div', {}, tag('h3', label), tag('p', text, { dir: 'auto' }))
  const body = [
    tag('p', "This page holds your site's data. To send results on, use murmur report --html.", { class: 'bad' }),
    ...comparisonTables(comparison).flatMap(({ heading, titles, rows }) => [
      tag('p', heading),
      pageTable(titles, rows),
    ]),
    ...textsOf(comparison).map(([prompt, ...answers]) =>
      element('section', {}, box(prompt!), element('div', { class: 'answers' }, ...answers.map(box))),
    ),
  ]
  return plainPage('Answers side by side', body, STYLE)
}
