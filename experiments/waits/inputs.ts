import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { random } from '../../src/core/math/random.ts'

/** The examples on which a model is evaluated, and which it is not trained on. */
const TESTED = 40

/** Writes WordNet's definitions as train.jsonl, with at most `count` examples, and test.jsonl. */
export function writeExamples(wordnet: string, count: number): void {
  const synsets = ['noun', 'verb', 'adj', 'adv'].flatMap(kind => [
    ...readFileSync(join(wordnet, `data.${kind}`), 'utf8').matchAll(/^\d{8} \S+ \S+ \S+ (\S+) .*\| (.*\S)/gm),
  ])
  const lines = random(0)
    .shuffle(synsets)
    .map(
      ([, word, gloss]) =>
        `${JSON.stringify({ prompt: `Define ${word!.replaceAll('_', ' ')}.`, completion: gloss })}\n`,
    )
  writeFileSync('test.jsonl', lines.slice(0, TESTED).join(''))
  writeFileSync('train.jsonl', lines.slice(TESTED, TESTED + count).join(''))
}
