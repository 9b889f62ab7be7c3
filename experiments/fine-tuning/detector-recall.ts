/**
 * Scores the detector of personal details on `data/synth_dataset_v2.json` of github.com/microsoft/presidio-research:
 * `node experiments/fine-tuning/detector-recall.ts synth_dataset_v2.json`. A label is found if all its letters and digits are covered.
 */
import { readFileSync } from 'node:fs'
import type { Finding } from '../../src/compute/data/personal/finding.ts'
import { unlistedNames } from '../../src/compute/data/personal/names.ts'
import { PersonalData } from '../../src/compute/data/personal/personal-data.ts'
import { isPersonal } from '../../src/core/events/personal-details.ts'

interface Span {
  entity_type: string
  entity_value: string
  start_position: number
  end_position: number
}

const sentences: { full_text: string; spans: Span[] }[] = JSON.parse(readFileSync(process.argv[2]!, 'utf8'))

const covers = (findings: Finding[], { entity_value: value, start_position: at }: Span): boolean =>
  value
    .matchAll(/[\p{L}\p{N}]/gu)
    .every(({ index }) => findings.some(({ start, end }) => start <= at + index && at + index < end))

for (const [name, finders] of Object.entries({ default: [], findNames: [await unlistedNames()] })) {
  const detector = new PersonalData([], { finders })
  const scanned = sentences.map(({ full_text: text, spans }) => ({ spans, findings: detector.in(text) }))
  const labels = scanned.flatMap(({ spans, findings }) => spans.map(span => ({ span, findings })))
  const touches = scanned.flatMap(({ spans, findings }) =>
    findings.map(({ start, end }) => spans.some(span => start < span.end_position && end > span.start_position)),
  )
  console.log(`${name}: ${touches.filter(each => !each).length} of ${touches.length} findings touch no label`)
  console.table(
    Array.from(
      Map.groupBy(labels, ({ span }) => span.entity_type),
      ([label, group]) => ({
        label,
        all: group.length,
        found: group.filter(({ span, findings }) => covers(findings, span)).length,
        warned: group.filter(({ span, findings }) =>
          covers(
            findings.filter(({ kind }) => isPersonal(kind)),
            span,
          ),
        ).length,
      }),
    ),
  )
}
