// Banking77 was collected and labelled by PolyAI (Casanueva et al. 2020, arXiv:2003.04807).
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parse } from 'csv-parse/sync'
import { random } from '../../src/core/math/random.ts'

type Row = { text: string; category: string }

const SITES = 10
const INTENTS_A_SITE = 3
const TEST_EXAMPLES = 300
/** Longer questions are left out, since they would double the time on a CPU. */
const MOST_CHARACTERS = 89

/**
 * Writes the files of ten sites, each of which alone has three intents. Every seed draws other intents, so that no
 * default can be tuned to them.
 */
export function writeDisjointIntents(source: string, out: string, seed: string): { sites: string[]; test: string } {
  const draw = random(`intents ${seed}`)
  const shuffled = <T>(values: readonly T[]): T[] =>
    values
      .map(value => ({ value, key: draw.next() }))
      .sort((a, b) => a.key - b.key)
      .map(({ value }) => value)
  const read = (name: string): Row[] =>
    parse<Row>(readFileSync(join(source, name)), { columns: true }).filter(({ text }) => text.length <= MOST_CHARACTERS)
  const train = read('train.csv')
  const intents = shuffled([...new Set(train.map(({ category }) => category))].sort()).slice(0, SITES * INTENTS_A_SITE)
  const written = (name: string, rows: readonly Row[], own: readonly string[], most?: number): string => {
    const examples = shuffled(rows.filter(({ category }) => own.includes(category))).slice(0, most)
    const lines = examples.map(({ text, category }) =>
      JSON.stringify({ prompt: `${text.trim()}\n`, completion: category }),
    )
    writeFileSync(resolve(out, name), `${lines.join('\n')}\n`)
    return resolve(out, name)
  }
  return {
    sites: Array.from({ length: SITES }, (_, site) =>
      written(`site-${site}.jsonl`, train, intents.slice(INTENTS_A_SITE * site, INTENTS_A_SITE * (site + 1))),
    ),
    test: written('test.jsonl', read('test.csv'), intents, TEST_EXAMPLES),
  }
}
