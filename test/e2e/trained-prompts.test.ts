import { globSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { sharedChat } from '../../src/run/adapters/trained-chat.ts'
import { openModel } from '../../src/serve/open-model.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { trainOnTemplate } from '../support/train-on-template.ts'

const TURNS =
  '{% for m in messages %}[{{ m.role }}]{{ m.content }}{% endfor %}{% if add_generation_prompt %}[assistant]{% endif %}'
const QUESTION = [{ role: 'user', content: 'Q' }] as const

/** What each way to use a run says about prompts. */
async function warningsOf(folder: string, run: string): Promise<string[]> {
  const server = murmurInProcess('serve', run, '--port', '0', '--threads', '1')
  await server.printed(/http:\S+/)
  const lines = [(await server.stop()).stderr]
  const formats = [
    '--huggingface',
    join(folder, 'out'),
    '--peft',
    join(folder, 'peft'),
    '--gguf',
    join(folder, 'out.gguf'),
  ]
  lines.push((await murmurInProcess('export', run, ...formats).ended).stderr)
  await (await openModel(run, { onWarning: message => lines.push(message) })).close()
  return lines.flatMap(text => text.split('\n')).filter(line => line.includes('does not give the prompts'))
}

test.serial("the examples' variables are defaults of the run and its exports, and stay at their site", async t => {
  const { folder, run, chat } = await trainOnTemplate(`{{ desk }}${TURNS}`, {
    chat_template_kwargs: { desk: 'Ward 7' },
  })
  t.deepEqual(await warningsOf(folder, run), [])
  for (const path of [run, join(folder, 'out'), join(folder, 'out.gguf')]) {
    await using model = await openModel(path)
    t.is(model.chat(QUESTION), 'Ward 7[user]Q[assistant]', path)
  }
  t.regex(readFileSync(join(folder, 'out.Modelfile'), 'utf8'), /Ward 7/)
  const holders = globSync(`${run}/**`).filter(path => statSync(path).isFile() && readFileSync(path).includes('Ward 7'))
  t.deepEqual(holders, [join(run, 'baseline.json')])
  t.notRegex(sharedChat(chat).source!.jinja, /Ward 7/)
})

test.serial('the server, the library and every export say when they cannot give the trained prompt', async t => {
  // A tokenizer's own tokens are always set, so they cannot have a default.
  const { folder, run } = await trainOnTemplate(`{{ eos_token }}${TURNS}`, { chat_template_kwargs: { eos_token: '#' } })
  t.deepEqual(
    (await warningsOf(folder, run)).map(line => /(\w+) does not give/.exec(line)![1]),
    ['template', 'Modelfile', 'peft', 'out', 'gguf', 'template'],
  )
})
