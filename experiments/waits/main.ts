/**
 * Times what users wait for, each beside the tool that they would otherwise take, on one thread. It needs Linux, WordNet
 * (Debian's wordnet-base), both models in Hugging Face's cache, and on the PATH `ollama`, llama.cpp's programs and a
 * `python` with this client, datasets and PEFT.
 *
 *   node experiments/waits/main.ts <empty folder> [--murmur <bin/murmur.js of an installation>] [--wordnet <folder>]
 *
 * With `--pytorch <RNNLG's folder>`, it times the PyTorch backend on other inputs, and needs only the `python`.
 * With `--only <pattern>`, such as 'large export', it repeats some rows in the folder of a whole run.
 */
import { execFileSync } from 'node:child_process'
import { appendFileSync, mkdirSync } from 'node:fs'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { cacheDirectory } from '../../src/core/files/cache-directory.ts'
import { definitions, sentences, writeExamples } from './inputs.ts'
import { type Cost, Watched } from './watched.ts'

const ADDRESS = '127.0.0.1:18788'
const BOOK = join(import.meta.dirname, '../../texts/moby-dick/chapter-054.txt')

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    murmur: { type: 'string', default: join(import.meta.dirname, '../../bin/murmur.js') },
    wordnet: { type: 'string', default: '/usr/share/wordnet' },
    pytorch: { type: 'string' },
    only: { type: 'string', default: '' },
  },
})
const [folder, bin, wordnet] = [resolve(positionals[0]!), resolve(values.murmur), resolve(values.wordnet)]
const rnnlg = values.pytorch && resolve(values.pytorch)

const INPUTS = {
  small: { base: rnnlg ? 'openai-community/gpt2' : 'distilbert/distilgpt2', examples: 400 },
  large: { base: 'HuggingFaceTB/SmolLM2-360M-Instruct', examples: Infinity },
}

const words = (line: string): string[] => line.split(' ')
const murmur = (line: string): string[] => [process.execPath, bin, ...words(line)]
const python = (line: string): string[] => [
  'python',
  join(import.meta.dirname, '../pytorch/usual_tools.py'),
  ...words(line),
]

// Downloads and compiled code are cached. What a tool derives from a model or from data is cached only by earlier rows.
Object.assign(process.env, {
  HF_HUB_CACHE: process.env.HF_HUB_CACHE ?? join(homedir(), '.cache/huggingface/hub'),
  HF_HUB_OFFLINE: '1',
  NODE_COMPILE_CACHE: join(cacheDirectory(process.env), 'compiled'),
  XDG_CACHE_HOME: join(folder, 'cache'),
  MURMUR_COMMAND: JSON.stringify([process.execPath, bin]),
  OMP_NUM_THREADS: '1',
  TOKENIZERS_PARALLELISM: 'false',
  OLLAMA_HOST: ADDRESS,
  OLLAMA_NO_CLOUD: '1',
  OLLAMA_NUM_PARALLEL: '4',
})

const sum = (a: Cost, b: Cost, sign = 1): Cost => ({ cpu: a.cpu + sign * b.cpu, idle: a.idle + sign * b.idle })

/** Runs commands to their end. What they print goes to output.txt, to check that both sides did the same work. */
async function whole(...commands: string[][]): Promise<Cost> {
  let total = { cpu: 0, idle: 0 }
  for (const command of commands) {
    const { output, ...cost } = await new Watched(command).end()
    appendFileSync('output.txt', `$ ${command.join(' ')}\n${output}\n`)
    total = sum(total, cost)
  }
  return total
}

/** Times a command without the one that prepares its input. */
async function after(preparation: string[], command: string[]): Promise<Cost> {
  await whole(preparation)
  return await whole(command)
}

/** Times a training's first step, and the checkpoint that it writes when it is interrupted then. */
async function firstStep(command: string[]): Promise<Record<'step' | 'checkpoint', Cost>> {
  await using training = new Watched(command)
  const step = await training.until('"type":"step"')
  training.interrupt()
  const before = await training.until('"state":"stopping"')
  return { step, checkpoint: sum(await training.until('"type":"checkpoint"'), before, -1) }
}

/** Returns a function that runs `work` at its first call only, so that two rows can share a command. */
function once<T>(work: () => Promise<T>): () => Promise<T> {
  let result: Promise<T> | undefined
  return () => (result ??= work())
}

async function checkpoint(command: string[]): Promise<Cost> {
  const loop = new Watched(command)
  const before = await loop.until('saving')
  const saved = await loop.until('saved')
  await loop.end()
  return sum(saved, before, -1)
}

/** Starts a server, and asks it for one token. */
async function firstAnswer(command: string[]): Promise<Cost> {
  await using server = new Watched(command)
  const model = await server.servedModel(`http://${ADDRESS}/v1`)
  const response = await fetch(`http://${ADDRESS}/v1/completions`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ model, prompt: 'Define whale.', max_tokens: 1 }),
  })
  const answer = await response.text()
  if (!response.ok) throw new Error(answer)
  return server.cost
}

/** Ollama gets a home of its own, for its key and its models. */
const ollama = (line: string): string[] => ['env', `HOME=${resolve('ollama')}`, 'ollama', ...words(line)]

async function importIntoOllama(): Promise<Cost> {
  appendFileSync('int8.Modelfile', '\nPARAMETER num_thread 1\n')
  await using server = new Watched(ollama('serve'))
  await server.servedModel(`http://${ADDRESS}/v1`)
  const [program, ...args] = ollama('create model -f int8.Modelfile')
  execFileSync(program!, args, { stdio: 'ignore' })
  // The server is idle while its client reads the file.
  return { ...server.cost, idle: 0 }
}

type Row = [murmur: () => Promise<Cost>, other: () => Promise<Cost>]

function rowsOf(base: string): Record<string, Row> {
  // Before its first step, a run of this length scores the base on 32 examples.
  const flags = '--steps 32 --wait-for 1 --listen /ip4/127.0.0.1/tcp/0 --no-mdns'
  const compute = `--threads 1 --backend ${rnnlg ? 'pytorch' : 'auto'}`
  const start = murmur(`start --base ${base} --data train.jsonl -d run ${flags} --no-redact ${compute} --json`)
  const trainings = [start, python(`train ${base}`)].map(command => once(() => firstStep(command)))
  const ofTraining = (wait: 'step' | 'checkpoint') => trainings.map(run => async () => (await run())[wait]) as Row
  const serve = murmur(`serve int8.gguf --threads 1 --port ${ADDRESS.split(':')[1]}`)
  const quantize = words('llama-quantize float16.gguf llama.gguf Q8_0 1')
  // `murmur quantize` measures the loss on four texts of 512 tokens, before and after.
  const perplexity = (file: string): string[] => [
    ...words(`llama-perplexity -m ${file} -t 1 -c 512 --chunks 4 -f`),
    BOOK,
  ]
  const ofBothBackends: Record<string, Row> = {
    data: [() => whole(murmur(`data train.jsonl --base ${base}`)), () => whole(python(`data ${base}`))],
    'first step': ofTraining('step'),
    "adapter's checkpoint": ofTraining('checkpoint'),
    evaluate: [
      () => whole(murmur(`evaluate run --data test.jsonl --answers 0 ${compute}`)),
      () => after(murmur('export run --peft adapter --force'), python(`evaluate ${base}`)),
    ],
    export: [() => whole(murmur('export run --huggingface merged --force')), () => whole(python(`export ${base}`))],
  }
  if (rnnlg) return ofBothBackends
  return {
    ...ofBothBackends,
    'export in int8': [
      () =>
        after(
          murmur('export run --gguf float16.gguf --force'),
          murmur('export float16.gguf --gguf int8.gguf --weights int8 --force'),
        ),
      () => whole(quantize),
    ],
    quantize: [
      () => whole(murmur('quantize float16.gguf -o measured.gguf --threads 1 --force')),
      () => whole(perplexity('float16.gguf'), quantize, perplexity('llama.gguf')),
    ],
    "loop's checkpoint": [() => checkpoint(python(`checkpoint ${base}`)), () => checkpoint(python(`save ${base}`))],
    'new server': [
      () => firstAnswer(serve),
      async () => sum(await importIntoOllama(), await firstAnswer(ollama('serve'))),
    ],
    'restarted server': [() => firstAnswer(serve), () => firstAnswer(ollama('serve'))],
  }
}

const shown = ({ cpu, idle }: Cost): string => `${cpu.toFixed(2)} (${idle.toFixed(1)} idle)`

for (const [size, { base, examples }] of Object.entries(INPUTS)) {
  mkdirSync(join(folder, size), { recursive: true })
  process.chdir(join(folder, size))
  writeExamples(rnnlg ? sentences(rnnlg) : definitions(wordnet), examples)
  for (const [name, [own, other]] of Object.entries(rowsOf(base)))
    if (new RegExp(values.only).test(`${size} ${name}`))
      console.log(`${size} ${name}: murmur ${shown(await own())}, the other ${shown(await other())}`)
}
