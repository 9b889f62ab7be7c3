import { appendFileSync, globSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { RunReport } from '../../src/core/events/run-report.ts'
import { streamAdapted } from '../../src/run/adapters/adapted-model.ts'
import { sharedChat } from '../../src/run/adapters/trained-chat.ts'
import { openCheckpoint } from '../../src/run/checkpoint/open-checkpoint.ts'
import type { ArmComparison } from '../../src/tasks/compare/arm-comparison.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { fixIdentity } from '../support/fixed-identity.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

process.env.XDG_CACHE_HOME = folderWith({})
const cpu = ['--backend', 'cpu', '--threads', '1']
const murmur = (...args: string[]) => murmurInProcess(...args).ended
const result = async (...args: string[]) =>
  JSON.parse((await murmur(...args, '--json')).stdout.trim().split('\n').at(-1)!)

const SYSTEM = 'Sort it.'
const prompts = (first: number) => Array.from({ length: 12 }, (_, i) => `box ${first + i}`)
const examples = (first: number, system: string | undefined, completion: string) =>
  fileWith('a.jsonl', jsonl(prompts(first).map(prompt => ({ system, prompt, completion }))))
const [lab, other] = [folderWith({}), folderWith({})]
const data = examples(10, SYSTEM, 'cat')
let settings: string[]
let summary: string

async function served(model: string, ...flags: string[]): Promise<string[]> {
  const server = murmurInProcess('serve', model, '--port', '0', ...cpu, ...flags)
  const url = await server.printed(/http:\/\/127\.0\.0\.1:\d+/)
  const ask = async (content: string): Promise<string> => {
    const body = JSON.stringify({ messages: [{ role: 'user', content }], temperature: 0, max_tokens: 8 })
    const reply = await fetch(`${url}/v1/chat/completions`, { method: 'POST', body })
    return JSON.parse(await reply.text()).choices[0].message.content.trim()
  }
  return await Array.fromAsync(prompts(30), ask).finally(() => server.stop())
}

// Only the system message tells the two sites' prompts apart.
test.serial(
  'the report, `serve` and an export give the same answers, with a system message that stays at its site',
  async t => {
    settings = [
      '--data',
      data,
      '--validation',
      examples(30, SYSTEM, 'cat'),
      '--steps',
      '150',
      '--learning-rate',
      '0.01',
    ]
    const local = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', ...cpu]
    await Promise.all([fixIdentity(lab, 'lab'), fixIdentity(other, 'other')])
    const founder = murmurInProcess(
      'start',
      '--base',
      await tinyModelFolder(t),
      ...settings,
      '--set',
      'averaging.algorithm=all-reduce',
      '--wait-for',
      '2',
      '--name',
      'lab',
      '-d',
      lab,
      ...local,
    )
    await murmur(
      'join',
      await founder.printed(/(?<=join ')[^']+/),
      '--data',
      examples(10, undefined, 'dog'),
      '--name',
      'other',
      '-d',
      other,
      '--no-share-metrics',
      ...local,
    )
    summary = (await founder.ended).stdout
    const { sites }: RunReport = await result('report', lab)
    t.like(sites[0]!.after, { exactMatch: 1, count: 12 })
    t.like(await result('evaluate', lab, '--weights', 'int8', ...cpu), {
      weights: 'int8',
      examples: 12,
      metrics: { exactMatch: 1 },
    })
    const [folder, gguf] = ['model', 'model.gguf'].map(name => join(folderWith({}), name))
    await murmur('export', lab, '--huggingface', folder!, '--gguf', gguf!)
    for (const model of [lab, folder!, gguf!]) t.deepEqual(await served(model), Array(12).fill('cat'), model)
    t.deepEqual(await served(other), Array(12).fill('dog'))

    const holders = globSync([`${lab}/**`, `${other}/**`]).filter(
      path => statSync(path).isFile() && readFileSync(path).includes(SYSTEM),
    )
    t.deepEqual(holders, [join(lab, 'baseline.json')])
    const { chat } = await streamAdapted(await openCheckpoint(lab, () => {}))
    t.false(sharedChat(chat).source!.jinja.includes(SYSTEM))
  },
)

test.serial('`compare` states its cost, resumes, measures each arm once, and reaches the report', async t => {
  t.regex(summary, /\nNot compared with training alone.* compare /)
  const first = murmurInProcess('compare', lab, ...cpu)
  await first.printed(/train "alone" to step 150.*takes about.*Training alone/s)
  await t.throwsAsync(first.stop(), { any: true })
  const arms: ArmComparison & { paths: Record<string, string> } = await result('compare', lab, ...cpu)
  t.is(readFileSync(join(arms.paths.alone!, 'events.jsonl'), 'utf8').match(/"type":"step"/g)!.length, 150)
  t.deepEqual(
    arms.models.map(({ model, metrics }) => `${model} ${metrics.exactMatch}`),
    ['base 0', 'alone 1', 'together 1', 'personal 1'],
  )
  t.regex(arms.notes.join('\n'), /^.*privacy guarantee.*$/)
  t.deepEqual(await served(arms.paths.personal!), Array(12).fill('cat'))
  t.truthy((await result('export', arms.paths.personal!, '--peft', join(folderWith({}), 'peft'))).peft)
  t.is((await murmur('compare', lab, ...cpu)).stderr, '')

  const page = async (run: string): Promise<string> => {
    await murmur('report', run, '--html', join(run, 'report.html'))
    return readFileSync(join(run, 'report.html'), 'utf8')
  }
  t.regex(
    await page(lab),
    /to the final one: exact match 0% → 100%.*Finished on .* after .*Did joining pay for lab.*personal - alone/s,
  )
  // Alone, the other site never learns what the system message asks for.
  t.regex(
    (await result('compare', other, '--data', examples(30, SYSTEM, 'cat'), ...cpu)).advice,
    /^Joining paid.* in exact match/,
  )
  t.notRegex(await page(other), /Did joining pay/)
})

test.serial('`plan` estimates a fine-tuning whose context and steps are given', async t => {
  const given = ['--data', data, '--steps', '7', '--set', 'adapter.context=96']
  t.like(await result('plan', '--base', await tinyModelFolder(t), ...given, ...cpu), { fineTuning: { steps: 7 } })
})

test.serial('`plan` estimates a fine-tuning, and a slow link lengthens it', async t => {
  const { fineTuning } = await result(
    'plan',
    '--base',
    await tinyModelFolder(t),
    ...settings,
    '--set',
    'averaging.algorithm=all-reduce',
    '--bandwidth',
    '1',
    ...cpu,
  )
  t.is(fineTuning.steps, 150)
  const sent = [...readFileSync(join(lab, 'events.jsonl'), 'utf8').matchAll(/"bytesSent":(\d+)/g)].reduce(
    (sum, [, bytes]) => sum + Number(bytes),
    0,
  )
  t.true(Math.abs(fineTuning.sent / sent - 1) < 0.3, `${fineTuning.sent} and ${sent}`)
  t.true(fineTuning.ms.network > (0.7 * sent) / 125)
})

test.serial('`compare` refuses what would be unfair', async t => {
  await t.throwsAsync(murmur('compare', lab, '--data', data), { message: /trained on all examples/ })
  await t.throwsAsync(murmur('compare', join(lab, 'compare', 'alone')), { message: /without other sites/ })
  appendFileSync(data, `\n${jsonl([{ prompt: 'new', completion: 'cat' }])}`)
  await t.throwsAsync(murmur('compare', lab), { message: /other contents/ })
})
