import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { random } from '../../src/core/math/random.ts'

/** The examples on which a model is evaluated, and which it is not trained on. */
const TESTED = 40

/** Returns WordNet's definitions as lines of JSON. */
export function definitions(wordnet: string): string[] {
  const synsets = ['noun', 'verb', 'adj', 'adv'].flatMap(kind => [
    ...readFileSync(join(wordnet, `data.${kind}`), 'utf8').matchAll(/^\d{8} \S+ \S+ \S+ (\S+) .*\| (.*\S)/gm),
  ])
  return synsets.map(([, word, gloss]) =>
    JSON.stringify({ prompt: `Define ${word!.replaceAll('_', ' ')}.`, completion: gloss }),
  )
}

/** Returns the training examples of RNNLG's four domains as lines of JSON. */
export function sentences(rnnlg: string): string[] {
  return ['hotel', 'laptop', 'restaurant', 'tv'].flatMap(domain =>
    readFileSync(join(rnnlg, `${domain}-train.jsonl`), 'utf8')
      .trim()
      .split('\n'),
  )
}

/** Shuffles examples, and writes them as train.jsonl, with at most `count` of them, and test.jsonl. */
export function writeExamples(examples: string[], count: number): void {
  const lines = random(0).shuffle(examples.map(example => `${example}\n`))
  writeFileSync('test.jsonl', lines.slice(0, TESTED).join(''))
  writeFileSync('train.jsonl', lines.slice(TESTED, TESTED + count).join(''))
}
