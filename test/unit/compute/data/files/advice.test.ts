import { execFileSync, spawnSync } from 'node:child_process'
import { dirname, join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { readExamples } from '../../../../../src/compute/data/examples/read-examples.ts'
import { tooLongJson } from '../../../../../src/compute/data/files/too-long-json.ts'
import { findTextFiles } from '../../../../../src/compute/data/text-input.ts'
import { fileWith, jsonl } from '../../../../support/data-files.ts'
import { optional } from '../../../../support/prerequisites.ts'

const withJq = optional(spawnSync('jq', ['--version']).error ? 'jq is missing' : undefined)

async function read(path: string): Promise<string[]> {
  const { files } = await findTextFiles({ paths: [path], directory: '.' }, { trainLabels: true })
  const examples = await Array.fromAsync(readExamples(files[0]!, { trainLabels: true }))
  return examples.map(({ turns }) => turns.map(({ content }) => content).join('|'))
}

/** Runs the command that a refusal advises, and reads its result. */
async function followed(t: ExecutionContext, path: string, refusal?: Error): Promise<string[]> {
  const { message } = refusal ?? (await t.throwsAsync(read(path)))
  const [, filter, name] = /jq -c '([^']+)' FILE > (\S+)$/.exec(message)!
  return await read(fileWith(name!, execFileSync('jq', ['-c', filter!, join(dirname(path), 'a.json')])))
}

withJq('records that are taken out of a nested list as advised keep the instruction around it', async t => {
  const instances = (...inputs: string[]) => inputs.map(input => ({ input, output: input.toUpperCase() }))
  const tasks = [
    { instruction: 'Shout.', instances: instances('a', 'b') },
    { system: 'Be loud.', instruction: 'Yell.', instances: instances('').map(each => ({ ...each, output: 'Hey' })) },
  ]
  const rows = ['Shout.\n\na|A', 'Shout.\n\nb|B', 'Be loud.|Yell.|Hey']
  for (const text of [jsonl(tasks), JSON.stringify(tasks)])
    t.deepEqual(await followed(t, fileWith('a.json', text)), rows)

  const paragraphs = [{ context: 'Bees fly.', more: { qas: [{ question: 'Who?', answer: 'Bees' }] } }]
  const nested = JSON.stringify({ version: 1, result: { pages: [{ number: 1 }], paragraphs } })
  const path = fileWith('a.json', nested)
  t.deepEqual(await followed(t, path), ['Who?\n\nBees fly.|Bees'])
  const large = JSON.stringify({ result: { instruction: 'Shout.', instances: instances('a') } })
  const refusal = tooLongJson(large, { path: 'a.json' }, () => false)
  t.deepEqual(await followed(t, fileWith('a.json', large), refusal), [rows[0]])
})
