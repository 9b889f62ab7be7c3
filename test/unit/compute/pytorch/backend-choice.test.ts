import { appendFileSync, chmodSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { checkAfterTraining } from '../../../../src/cli/sessions/final-check.ts'
import type { CommandContext } from '../../../../src/cli/terminal/context.ts'
import { silentTask } from '../../../../src/cli/terminal/task-view.ts'
import { PythonWorker } from '../../../../src/compute/pytorch/python-worker.ts'
import { debug } from '../../../../src/core/debug-log.ts'
import { hashFile } from '../../../../src/core/files/hash-file.ts'
import { threadShare } from '../../../../src/core/machine/machine-share.ts'
import { processorTime } from '../../../../src/core/machine/processor-time.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import type { Listening } from '../../../../src/peer/starting/setup/run-role.ts'
import { folderToGguf } from '../../../../src/pretrained/gguf/folder-to-gguf.ts'
import { describeGguf } from '../../../../src/pretrained/gguf/open-gguf.ts'
import { readRunSpecification, runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { pytorchFinding } from '../../../../src/tasks/doctor/check-backends.ts'
import { fileWith, folderWith, jsonl } from '../../../support/data-files.ts'
import { murmurInProcess } from '../../../support/murmur-in-process.ts'
import { optional } from '../../../support/prerequisites.ts'
import { STOP, tinyModelFolder } from '../../../support/tiny-model-folder.ts'

process.env.XDG_CACHE_HOME = folderWith({})
const test = optional(process.platform === 'win32' ? 'the scripted Python needs a shebang' : undefined)
const { signal } = new AbortController()
const data = fileWith(
  'a.jsonl',
  jsonl(Array.from({ length: 20 }, (_, i) => ({ prompt: `cat ${i}`, completion: 'purr' }))),
)
const train = (...args: string[]): Promise<{ stderr: string }> =>
  murmurInProcess('train', '--data', data, '--steps', '1', '--threads', '1', '-d', folderWith({}), ...args).ended

/** Makes murmur find a Python that gives these replies, and crashes at any other request. */
function scriptPython(replies: object): void {
  const script = `#!${process.execPath}
    const replies = ${JSON.stringify({ hello: { protocol: 5, versions: {} }, ...replies })}
    process.stdin.on('data', bytes => {
      const task = /"task":"(\\w+)"/.exec(bytes)?.[1]
      if (!task) return
      require('fs').appendFileSync(__filename + '.log', bytes)
      if (!replies[task]) return process.stderr.write('Traceback\\nRuntimeError: the driver failed\\nFor debugging, pray\\n', () => process.exit(1))
      const json = Buffer.from(JSON.stringify(replies[task]))
      process.stdout.write(Buffer.concat([Buffer.from(Uint32Array.of(json.length, 0).buffer), json]))
    })`
  process.env.MURMUR_PYTHON = fileWith('python.cjs', script)
  chmodSync(process.env.MURMUR_PYTHON, 0o755)
}

async function otherArchitecture(t: ExecutionContext): Promise<string> {
  const folder = await tinyModelFolder(t)
  writeFileSync(
    join(folder, 'config.json'),
    `{"model_type": "granite", "_name_or_path": "${folder}", "cap": 30.0, "limit": [Infinity, "Infinity"]}`,
  )
  return folder
}

test('without Python, the error has the install line', async t => {
  process.env.MURMUR_PYTHON = join(folderWith({}), 'none')
  await t.throwsAsync(train('--base', await tinyModelFolder(t), '--backend', 'pytorch'), {
    code: 'BACKEND_UNAVAILABLE',
    message: /pip install "\.\/python\[finetune\]"/,
  })
  await t.throwsAsync(train('--base', await otherArchitecture(t)), {
    code: 'CHECKPOINT_INVALID',
    message: /lacks the architecture "granite".*pip install/,
  })
  scriptPython({ hello: { protocol: 1 } })
  await t.throwsAsync(train('--backend', 'pytorch'), { message: /not the version that this murmur needs.*pip install/ })
})

test('a failed start is explained by the Python that got furthest', async t => {
  const { PATH } = process.env
  t.teardown(() => void Object.assign(process.env, { PATH }))
  scriptPython({ hello: { error: { code: 'BACKEND_UNAVAILABLE', message: 'peft is not installed' } } })
  const ranked = [
    { script: undefined },
    { script: '#!/bin/sh\necho "Python was not found" >&2; exit 49', message: /Python was not found/ },
    { script: '#!/bin/sh\necho "ModuleNotFoundError: murmur_mesh" >&2; exit 1', message: /ModuleNotFoundError/ },
    { script: readFileSync(process.env.MURMUR_PYTHON!, 'utf8'), message: /peft is not installed/ },
  ]
  delete process.env.MURMUR_PYTHON
  for (const [i, further] of ranked.slice(1).entries()) {
    for (const [one, other] of [
      ['python', 'python3'],
      ['python3', 'python'],
    ] as const) {
      const folder = folderWith({})
      for (const [name, { script }] of [
        [one, further],
        [other, ranked[i]!],
      ] as const)
        if (script) writeFileSync(join(folder, name), script, { mode: 0o755 })
      process.env.PATH = folder
      await t.throwsAsync(PythonWorker.start(), { message: further.message })
    }
  }
})

test('auto tries PyTorch only with a GPU, and goes on without it if it fails', async t => {
  const base = await tinyModelFolder(t)
  const generate = async (): Promise<string> => (await murmurInProcess('generate', base, '--tokens', '1').ended).stderr
  scriptPython({ probe: { device: 'the CPU', accelerated: false } })
  t.notRegex(await generate(), /PyTorch/)
  scriptPython({ probe: { device: 'a GPU', accelerated: true } })
  t.regex(await generate(), /torch has found a GPU.*the driver failed; cpu is used instead/s)
  t.regex((await train('--base', base)).stderr, /the driver failed; cpu is used instead/)
  await t.throwsAsync(train('--base', base, '--backend', 'pytorch', '--set', 'adapter.virtualTokens=2'), {
    code: 'USAGE',
    message: /only LoRA/,
  })
})

test('a base that the engine lacks is known by its content, and other backends refuse it', async t => {
  const layers = [{ name: 'model.layers.0.self_attn.q_proj', block: 'model.layers.0', shape: [64, 64], inputsAxis: 1 }]
  scriptPython({ outline: { context: 64, vocabulary: STOP + 1, layers } })
  const file = join(folderWith({}), 'base.gguf')
  const hashOf = (folder: string): Promise<string> => folderToGguf(folder, file, signal).then(() => hashFile(file))
  const [first, folder] = [await hashOf(await otherArchitecture(t)), await otherArchitecture(t)]
  t.is(await hashOf(folder), first)
  const weights = readFileSync(join(folder, 'model.safetensors'))
  weights[weights.length - 4]! ^= 1
  writeFileSync(join(folder, 'model.safetensors'), weights)
  t.not(await hashOf(folder), first)
  t.deepEqual((await describeGguf(file)).outlined?.model.config.limit, [{ __float__: 'Infinity' }, 'Infinity'])
  t.is((await describeGguf(file)).outlined?.model.config.cap, 30, 'as in the files whose hashes stored runs pin')
  await t.throwsAsync(train('--base', file, '--backend', 'cpu'), { code: 'USAGE', message: /With --backend pytorch/ })
  appendFileSync(file, 'more')
  await t.throwsAsync(describeGguf(file), { code: 'CHECKPOINT_INVALID', message: /expected \d+ bytes/ })
})

test("the processor time that Python reports to the trainer's thread counts for the process", async t => {
  const day = 86_400_000
  scriptPython({
    probe: { device: 'the CPU', accelerated: false },
    load: { cpuMs: day, error: { code: 'USAGE', message: 'enough' } },
  })
  await t.throwsAsync(train('--base', await tinyModelFolder(t), '--backend', 'pytorch'), { message: /enough/ })
  t.is(Math.floor(processorTime().process / day), 1)
})

test('a GPU that torch cannot use is named by doctor and at the start', async t => {
  const problem = { cause: 'The driver is too old', remedy: 'update it' }
  const [base, warning] = [await tinyModelFolder(t), /The driver is too old. To use the GPU, update it/]
  scriptPython({ probe: { device: 'the CPU', accelerated: false, problem }, load: { problem } })
  t.like(await pytorchFinding(signal), { status: 'problem', remedy: 'update it' })
  t.regex((await train('--base', base)).stderr, warning)
  t.regex((await murmurInProcess('generate', base, '--tokens', '1').ended).stderr, warning)
})

test('the rehearsal has the length of the longest example', async t => {
  const long = fileWith('b.jsonl', `${readFileSync(data)}\n${jsonl([{ prompt: 'cat 1234567', completion: 'purr' }])}`)
  scriptPython({ load: {}, hold: {}, write: {} })
  const args = ['--base', await tinyModelFolder(t), '--data', long, '--backend', 'pytorch', '-d', folderWith({})]
  await t.throwsAsync(murmurInProcess('train', ...args).ended, { message: /the driver failed/ })
  const asked = readFileSync(`${process.env.MURMUR_PYTHON}.log`, 'latin1')
  const [longest, ...examples] = Array.from(asked.matchAll(/"tokens":(\d+|\[.*?\])/g), ([, json]) => JSON.parse(json!))
  t.deepEqual(
    examples.map(tokens => tokens.length),
    [longest + 1],
  )
  t.true(asked.includes('"float16":true'))
})

test('the Python that has looked for a GPU goes on to import, and then loads the base', async t => {
  const base = await tinyModelFolder(t)
  const commands = [() => train('--base', base), () => murmurInProcess('generate', base, '--tokens', '1').ended]
  for (const command of commands) {
    const error = { code: 'USAGE', message: 'enough' }
    scriptPython({ probe: { device: 'a GPU', accelerated: true }, import: {}, load: { error } })
    await t.throwsAsync(command(), { message: /enough/ })
    const asked = readFileSync(`${process.env.MURMUR_PYTHON}.log`, 'latin1').matchAll(/"task":"(\w+)"/g)
    t.deepEqual(
      Array.from(asked, ([, task]) => task),
      ['hello', 'probe', 'import', 'load'],
    )
  }
})

test("the debug log gets what Python has told the trainer's thread about its rehearsals", async t => {
  const lines: unknown[] = []
  debug.discarded = Object.assign((...line: unknown[]) => void lines.push(line.at(-1)), { enabled: true })
  t.teardown(() => void delete debug.discarded)
  scriptPython({ load: { discarded: ['the packed pass: slower'], error: { code: 'USAGE', message: 'enough' } } })
  await t.throwsAsync(train('--base', await tinyModelFolder(t), '--backend', 'pytorch'), { message: /enough/ })
  t.true(lines.includes('the packed pass: slower'))
})

test('the closing check for personal details uses the backend that trained', async t => {
  const directory = folderWith({})
  const rows = fileWith('b.jsonl', jsonl([1, 2, 3].map(i => ({ prompt: `cat ${i}`, completion: 'a@b.example' }))))
  scriptPython({ load: {} })
  const flags = ['--base', await tinyModelFolder(t), '--data', rows, '--steps', '1', '--threads', '1', '-d', directory]
  t.regex(
    (await murmurInProcess('train', ...flags, '--backend', 'cpu').ended).stderr,
    /^Opening the base.*The model completes/s,
  )
  const output = { line() {}, warn() {}, taskProgress: async () => silentTask }
  const context = { output, signal, clock: systemClock, interrupt: { describeStop() {} } } as unknown as CommandContext
  const where = { directory, specification: await readRunSpecification(runPaths(directory)) } as Listening
  await checkAfterTraining(context, where, { backend: 'pytorch' })
  t.regex(readFileSync(`${process.env.MURMUR_PYTHON}.log`, 'latin1'), /"task":"review"/)
})

test("an evaluation of examples computes on the machine's share of cores by default", async t => {
  scriptPython({ load: {} })
  const args = [await tinyModelFolder(t), '--data', data, '--backend', 'pytorch']
  await t.throwsAsync(murmurInProcess('evaluate', ...args).ended, { message: /the driver failed/ })
  t.regex(readFileSync(`${process.env.MURMUR_PYTHON}.log`, 'latin1'), new RegExp(`"threads":${await threadShare()},`))
})
