import { cpSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import test from 'ava'
import { folderWith, inputs } from '../support/data-files.ts'
import { filesIn, MockHub, REPOSITORY } from '../support/mock-hub.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'

const CPU = ['--backend', 'cpu', '--threads', '1']
const DATA = ['--data', join(inputs, 'meaning/chat.jsonl')]

const murmur = (...args: string[]) => murmurInProcess(...args, ...CPU).ended
const generate = async (model: string): Promise<string> =>
  (await murmur('generate', model, '--prompt', 'Hi', '--tokens', '12', '--temperature', '0', '--weights', 'float32'))
    .stdout
const configWith = (changes: object): Buffer =>
  Buffer.from(JSON.stringify({ ...JSON.parse(readFileSync('peft/adapter_config.json', 'utf8')), ...changes }))

test.before(async () => {
  process.chdir(folderWith({}))
  process.env.XDG_CACHE_HOME = folderWith({})
  cpSync(join(inputs, '../stored/d400c9fe/base'), 'base', { recursive: true })
  const settings = ['--set', 'adapter={rank: 2, alpha: 32}', '--set', 'data.system=Ahoy', '--learning-rate', '0.01']
  await murmur('train', '--base', 'base', ...DATA, '--steps', '8', ...settings, '-d', 'run')
  await murmurInProcess('export', 'run', '--peft', 'peft').ended
})

test.serial('an adapter generates as its run does, also as the start of a run with another alpha', async t => {
  const text = await generate('run')
  t.not(await generate('base'), text)
  t.is(await generate('peft/adapter_model.safetensors'), text)
  for (const weights of ['run', 'peft']) {
    const still = ['--steps', '1', '--learning-rate', '1e-12', '--set', 'adapter={rank: 2, alpha: 1}']
    const { stderr } = await murmur(
      'train',
      '--base',
      'base',
      '--weights',
      weights,
      ...DATA,
      ...still,
      '-d',
      `from-${weights}`,
    )
    t.is(await generate(`from-${weights}`), text)
    if (weights === 'peft') t.regex(stderr, /another chat template or system message/)
  }
})

test.serial(
  "after its base's folder is renamed, an adapter brings the base, and the run goes on by the new name",
  async t => {
    cpSync('base', 'before', { recursive: true })
    const train = (base: string, steps: string) =>
      murmur('train', '--base', base, ...DATA, '--steps', steps, '-d', 'moved')
    const baseOf = async (run: string, folder: string): Promise<string> => {
      await murmurInProcess('export', run, '--peft', folder).ended
      return JSON.parse(readFileSync(join(folder, 'adapter_config.json'), 'utf8')).base_model_name_or_path
    }
    await train('before', '2')
    renameSync('before', 'after')
    t.is(await baseOf('moved', 'brings'), join('brings', 'base'))
    renameSync('brings', 'sent')
    t.is(await generate('sent'), await generate('moved'))
    await train('after', '3')
    t.is(await baseOf('moved-2', 'names'), resolve('after'))
    await murmurInProcess('export', 'moved-2', '--gguf', 'moved.gguf').ended
    t.regex(readFileSync('moved.Modelfile', 'utf8'), /^PARAMETER num_ctx \d+$/m)
  },
)

test.serial('an adapter in the wrong place, or with other sizes, gets a message that says so', async t => {
  await t.throwsAsync(murmur('train', '--base', 'peft', ...DATA), { message: /found a PEFT adapter.*--weights/ })
  for (const setting of ['adapter.rank=4', 'adapter.targets=[q_proj]'])
    await t.throwsAsync(murmur('train', '--weights', 'peft', ...DATA, '--set', setting), { message: /needs.*"rank":2/ })
})

test.serial('adapters and their bases come from the Hub, and a served one keeps its chat template', async t => {
  const hub = await MockHub.start(t, filesIn('peft'))
  const text = await generate('run')
  Object.assign(process.env, hub.machine())
  hub.publish({ ...filesIn('peft'), 'adapter_config.json': configWith({ use_dora: true }) }, 'dora')
  await t.throwsAsync(generate(`${REPOSITORY}@dora`), { message: /DoRA/ })
  t.is(hub.downloads.length, 0)
  await t.throwsAsync(generate(REPOSITORY), { message: /names the base/ }, "a path in a stranger's file is not opened")
  hub.publish(filesIn('base'), 'whole')
  writeFileSync('peft/adapter_config.json', configWith({ base_model_name_or_path: REPOSITORY, revision: 'whole' }))
  hub.publish(filesIn('peft'))
  t.is(await generate(REPOSITORY), text)

  const server = murmurInProcess('serve', 'base', '--adapter', 'run', '--adapter', REPOSITORY, '--port', '0', ...CPU)
  t.teardown(async () => void (await server.stop()))
  const url = await server.printed(/http:\/\/127\.0\.0\.1:\d+/)
  await server.printed(/check that base is the same model/)
  const answer = async (model: string) => {
    const body = JSON.stringify({ model, messages: [{ role: 'user', content: 'Hi' }], max_tokens: 8, temperature: 0 })
    const response = await fetch(`${url}/v1/chat/completions`, {
      method: 'POST',
      body,
      headers: { 'content-type': 'application/json' },
    })
    const { choices, usage } = (await response.json()) as {
      choices: [{ message: unknown }]
      usage: { prompt_tokens: number }
    }
    return [choices[0].message, usage.prompt_tokens]
  }
  t.deepEqual(await answer('tiny-chat'), await answer('murmuration'))
  t.notDeepEqual(await answer('tiny-chat'), await answer('base'))
})
