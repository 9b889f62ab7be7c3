import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { systemClock } from '../../src/core/time/clock.ts'
import { measuringConfig } from '../../src/peer/starting/setup/measuring-config.ts'
import { openTrainer } from '../../src/peer/starting/setup/open-trainer.ts'
import { answerJudge } from '../../src/peer/training/report/judge-answers.ts'
import { openCheckpoint } from '../../src/run/checkpoint/open-checkpoint.ts'
import type { Comparison } from '../../src/tasks/compare/comparison.ts'
import type { DataReport } from '../../src/tasks/data/data-report.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { specialIds, tinyModelFolder } from '../support/tiny-model-folder.ts'

process.env.XDG_CACHE_HOME = folderWith({})
const cpu = ['--backend', 'cpu', '--threads', '1']
const printed = async (...args: string[]): Promise<string> => (await murmurInProcess(...args).ended).stdout
const result = async (...args: string[]) => JSON.parse((await printed(...args, '--json')).trim().split('\n').at(-1)!)
const numbers = [...Array(40).keys()]
const labelled = fileWith('a.csv', `text,label\n${numbers.map(n => `box ${n},cat\n`).join('')}`)

test.serial('a base that never learned the end of a turn learns labels, and stops', async t => {
  const [base, run] = [await tinyModelFolder(t, { isStopUnlearned: true }), folderWith({})]
  await result(
    'train',
    '--base',
    base,
    '--data',
    labelled,
    '--steps',
    '60',
    '--learning-rate',
    '0.02',
    '-d',
    run,
    ...cpu,
  )
  t.is((await printed('generate', run, '--chat', '--prompt', 'box 7', '--temperature', '0', ...cpu)).trim(), 'cat')
  t.like(await result('evaluate', run, '--data', labelled, ...cpu), { metrics: { exactMatch: 1, chrF: undefined } })

  const messages = [...'abcd'].map((content, i) => ({ role: i % 2 ? 'assistant' : 'user', content }))
  const trained = async (...args: string[]): Promise<string[]> => {
    const { samples }: DataReport = await result('data', fileWith('a.jsonl', jsonl([{ messages }])), '--base', ...args)
    return samples[0]!.spans.filter(span => span.trained).map(({ text }) => text.trim())
  }
  t.deepEqual(await trained(base), ['b', 'd</s>'])
  t.deepEqual(await trained(await tinyModelFolder(t)), ['b<stop>', 'd<stop>'])
})

test.serial('a document gets no second begin or end token, and turn markers a warning', async t => {
  const path = fileWith('a.jsonl', jsonl([{ text: '<s>user a<stop></s>\n' }, { text: 'a' }]))
  const { samples, warnings }: DataReport = await result('data', path, '--base', await tinyModelFolder(t))
  const marks = [specialIds.bos, specialIds.eos]
  t.deepEqual(
    samples.map(({ tokens }) => tokens.filter(token => marks.includes(token))),
    [marks, marks],
  )
  t.regex(warnings.join(), /markers in 1 record.*questions are trained/)
})

test.serial('long answers are generated, scored, shown and compared', async t => {
  const completion = 'the cat sat on the mat by the dog'
  const examples = numbers.map(n => ({ prompt: `<i>${n}\u001b[2J`, completion }))
  const data = fileWith('a.jsonl', jsonl([...examples, { prompt: 'x'.repeat(200), completion }]))
  const [base, run] = [await tinyModelFolder(t), folderWith({})]
  await result('train', '--base', base, '--data', data, '--steps', '150', '--learning-rate', '0.01', '-d', run, ...cpu)
  t.like(await result('report', run), { sites: [{ skipped: 1 }] })
  t.like(await result('evaluate', run, '--data', data, '--answers', '3', ...cpu), {
    examples: 40,
    skipped: 1,
    generated: 3,
    metrics: { chrF: 100, ended: 1 },
  })
  const ofBase = await printed('evaluate', base, '--data', data, ...cpu)
  t.regex(ofBase, /chrF \d\.\d; \d+ of 40 generated answers end.*1 examples were skipped/s)
  t.notRegex(ofBase, /exact/)

  const page = join(run, 'answers.html')
  const shown = await printed('evaluate', run, '--show', '2', '--html', page, ...cpu)
  t.is(
    shown.match(new RegExp(`^prompt +<i>\\d+\nreference +${completion}\n\\S+ +${completion}\nbase`, 'gm'))?.length,
    2,
  )
  t.regex(shown, /Measured on 4 examples/)
  t.is(readFileSync(page, 'utf8').match(/&lt;i&gt;\d/g)?.length, 4)
  await t.throwsAsync(printed('evaluate', run, '--html', page), { code: 'USAGE' })
  await t.throwsAsync(printed('evaluate', base, '--show'), { code: 'USAGE', message: /--data/ })

  const { differences, samples }: Comparison = await result(
    'evaluate',
    run,
    base,
    run,
    '--data',
    data,
    '--answers',
    '10',
    ...cpu,
  )
  const [overBase, overItself] = differences.filter(({ metric }) => metric === 'chrF')
  t.true(overBase!.low! > 80)
  t.like(overItself, { mean: 0, low: 0, high: 0 })
  t.deepEqual(samples, [])

  // So short a run leaves its report no time to generate.
  const { specification, state, tokenizer } = await openCheckpoint(run, () => {})
  const { signal } = new AbortController()
  const config = await measuringConfig(
    { specification, tokenizer, partition: 0 },
    { data: [data], compute: { backend: 'cpu', threads: 1 } },
  )
  const trainer = await openTrainer(config, { record() {} }, signal)
  t.teardown(() => trainer.close())
  t.true('judgeAnswers' in trainer)
  const judge = (clock: Parameters<typeof answerJudge>[2]) =>
    answerJudge(config, trainer, clock)(
      [state.parameters, state.parameters.map(() => 0)],
      { specification, ms: 1e6, most: 3 },
      signal,
    )
  const [after, before] = await judge(systemClock)
  t.deepEqual(after, { generated: 3, metrics: { chrF: 100, ended: 1 } })
  t.true(before!.metrics.chrF! < 20)
  t.deepEqual((await judge({ sleep: async () => {} }))[0], { generated: 0, metrics: {} })
})

test.serial('the preview says which context applies, and counts no answer of a skipped example', async t => {
  const rows = numbers.map(n => ({ prompt: `to a${n}@plant.org ${n < 3 ? 'x '.repeat(1100) : ''}`, completion: 'cat' }))
  const path = fileWith('a.jsonl', jsonl(rows))
  t.regex(await printed('data', path), /^context +not applied.*^Training may skip 3 examples/ms)
  for (const flag of ['--redact', '--no-redact'])
    t.like(await result('data', path, '--set', 'model.context=128', flag), {
      context: 128,
      count: 37,
      answers: [{ count: 37 }],
    })
})

test.serial('evaluate takes the longest example that training takes', async t => {
  const base = await tinyModelFolder(t)
  const rows = Array.from({ length: 200 }, (_, n) => ({ prompt: 'x'.repeat(n + 1), completion: 'cat' }))
  const path = fileWith('a.jsonl', jsonl(rows))
  const { count, lengths, context }: DataReport = await result('data', path, '--base', base)
  t.is(lengths.max, context! + 1)
  t.like(await result('evaluate', base, '--data', path, '--answers', '200', ...cpu), { examples: count })
})
