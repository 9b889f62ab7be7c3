// Joiners fetch files besides messages: the run's settings, its base, teacher and tokenizer, and its first parameters.
// These tests let a joiner with a cache of its own fetch them, and look there for what must stay at the founder's site.
import { cpSync, existsSync, globSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { isGguf } from '../../src/pretrained/gguf/is-gguf.ts'
import { openGguf } from '../../src/pretrained/gguf/open-gguf.ts'
import { openLanguageModel } from '../../src/run/model/open-language-model.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

process.env.XDG_CACHE_HOME = folderWith({})
const MARK = 'murmuration.site_expert'
const SYSTEM = 'Only south has this system message.'
const root = folderWith({})
const at = (name: string): string => join(root, name)
const south = at('south')
const threads = ['--threads', '1']
const network = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', ...threads]
const examples = (more: object): string =>
  fileWith('a.jsonl', jsonl(Array.from({ length: 24 }, (_, i) => ({ ...more, prompt: `box ${i}`, completion: 'dog' }))))
const data = examples({ system: SYSTEM })
const murmur = (...args: string[]) => murmurInProcess(...args).ended
const isMarked = (file: string): boolean => readFileSync(file).includes(MARK)
const refusal = { message: /holds a site's expert.*--share-expert/ }

async function weightsOf(expert: boolean): Promise<Float32Array> {
  const places = { audience: 'home', expert, fetchShards: () => Promise.reject() } as const
  return (await openLanguageModel(south, places, () => {}, new AbortController().signal)).memory.parameters
}

/** Runs a command that invites others, and a joiner on an empty cache. @returns all files that the joiner has then */
async function fetchedFrom(
  t: ExecutionContext,
  ...command: string[]
): Promise<{ files: string[]; teacher: string; said: string }> {
  const founder = murmurInProcess(...command, '--wait-for', '2', ...network)
  const invitation = await founder.printed(/(?<=join ')[^']+/)
  const home = folderWith({})
  const joining = ['join', invitation, '--data', examples({}), '-d', join(home, 'run'), ...network]
  const { code, err } = await spawnMurmur(t, joining, { env: { XDG_CACHE_HOME: home } }).ended
  t.is(code, 0, err)
  const { stderr } = await founder.ended
  const files = globSync(join(home, '**')).filter(path => statSync(path).isFile())
  const models = []
  for (const file of files) if (await isGguf(file)) models.push(file)
  return { files, teacher: models[0]!, said: stderr }
}

test.serial('a site trains an expert, which changes its model', async t => {
  cpSync(await tinyModelFolder(t, { layers: 1, keyValueHeads: 2 }), at('base'), { recursive: true })
  const run = ['--base', at('base'), '--set', 'adapter.expert=true', '--set', 'adapter.rank=2', '--batch', '2']
  await murmur('train', ...run, '--steps', '4', '--learning-rate', '0.01', '--data', data, '-d', south, ...threads)
  t.notDeepEqual(await weightsOf(false), await weightsOf(true))
})

test.serial("the teacher of `quantize --invite` lacks the site's expert and system message", async t => {
  const { files, teacher, said } = await fetchedFrom(t, 'quantize', south, '--steps', '1', '-o', at('shared.gguf'))
  t.regex(said, /expert is left out.*--share-expert/)
  t.deepEqual((await openGguf(teacher)).memory.parameters, await weightsOf(false))
  t.deepEqual(
    files.filter(file => isMarked(file) || readFileSync(file).includes(SYSTEM)),
    [],
  )
  t.false(isMarked(at('shared.gguf')))
})

test.serial('with --share-expert the teacher has the expert, and says so', async t => {
  const { teacher } = await fetchedFrom(t, 'quantize', south, '--steps', '1', '-o', at('own.gguf'), '--share-expert')
  t.deepEqual((await openGguf(teacher)).memory.parameters, await weightsOf(true))
  t.true(isMarked(teacher))
})

test.serial('every file with the expert is marked and announced, and --no-expert gives one without', async t => {
  for (const flags of [[], ['--no-expert']]) {
    const holds = flags.length === 0
    const to = (name: string): string => at(holds ? name : `plain-${name}`)
    const formats = ['--peft', to('peft'), '--huggingface', to('hf'), '--gguf', to('a.gguf'), '--onnx', to('a.onnx')]
    for (const command of [
      ['export', south, ...formats],
      ['quantize', south, '-o', to('int8.gguf'), ...threads],
      ['shrink', south, '-o', to('family'), '--steps', '0', '--remove', '0.3', ...threads],
    ]) {
      const { code, last, err } = await spawnMurmur(t, [...command, ...flags, '--quiet']).ended
      t.deepEqual([code, last.siteExpert], [0, holds || undefined], err)
      t.is(err.includes("holds this site's expert"), holds, command[0])
    }
    const files = globSync(['{peft,hf,family}/**/*.{safetensors,gguf}', '{a,int8}.{gguf,onnx}'].map(to))
    t.deepEqual(files.map(isMarked), Array(8).fill(holds), `${files}`)
  }
})

test.serial('what is made of a marked file is marked, and cannot lose the expert', async t => {
  await murmur('export', at('a.gguf'), '--huggingface', at('again'))
  t.true(isMarked(at('again/model.safetensors')))
  await murmur('quantize', at('peft'), '-o', at('again.gguf'), ...threads)
  t.true(isMarked(at('again.gguf')))
  await t.throwsAsync(murmur('quantize', at('hf'), '--no-expert', '-o', at('no.gguf')), { message: /cannot take/ })
})

test.serial('no command offers a marked file to other peers until its user agrees', async t => {
  const start = ['start', '--data', data, '--steps', '1', '-d', at('next'), '--wait-for', '1', ...network]
  const offers = [
    [...start, '--weights', at('peft')],
    [...start, '--base', at('hf')],
    [...start, '--base', at('a.gguf')],
    [...start, '--set', `teacher=${at('a.gguf')}`],
    ['quantize', at('a.gguf'), '--steps', '1', '--invite', '-o', at('no.gguf'), ...network],
    ['serve', at('a.gguf'), '--share', '--port', '0', ...network],
  ]
  for (const offer of offers) await t.throwsAsync(murmur(...offer), refusal, `${offer}`)
  t.false(existsSync(at('next/run.yaml')))
  await murmur(...start, '--weights', at('peft'), '--share-expert', '--share-model', '--linger', '0')
  await murmur(...start, '--weights', at('plain-peft'), '-d', at('plain-next'), '--share-model', '--linger', '0')
})

test.serial('a run that began alone from a marked file remembers that, also in its next round', async t => {
  const run = ['--base', at('base'), '--set', 'adapter.rank=4', '--set', 'adapter.alpha=32', '--data', data]
  const own = [...run, '--steps', '1', '-d', at('alone')]
  await murmur('train', ...own, '--weights', at('peft'), ...threads)
  await murmur('train', ...own, '--weights', at('peft'), '--round', '2', ...threads)
  await t.throwsAsync(murmur('start', ...own, '--round', '3', ...network), refusal)
  await t.throwsAsync(murmur('start', ...run, '--weights', at('alone'), '-d', at('branch'), ...network), refusal)
  await murmur('export', at('alone'), '--peft', at('alone-peft'))
  t.true(isMarked(at('alone-peft/adapter_model.safetensors')))
})
