// Tier: usual, because no other file starts the source itself.
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, openSync } from 'node:fs'
import { mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { text as readText } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import type { Command } from 'commander'
import { runner } from '../../src/cli/commands/command.ts'
import { createProgram } from '../../src/cli/program.ts'
import { Output } from '../../src/cli/terminal/output.ts'
import { cacheDirectory } from '../../src/core/files/cache-directory.ts'
import { openRunDirectory } from '../../src/run/checkpoint/run-directory.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { runId } from '../../src/run/specification/run-id.ts'
import { freshCheckpoint } from '../support/fresh-checkpoint.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { oncePrinted, startMurmur } from '../support/murmur-process.ts'
import { llamaSettings, tinyLlama } from '../support/tiny-gguf.ts'
import { exchangeEvent, steps } from '../unit/run/records/events.ts'

/** The command line as users run it: real processes of bin/murmur.js. */

const bin = fileURLToPath(new URL('../../bin/murmur.js', import.meta.url))

interface Started {
  child: ChildProcessByStdio<null, Readable, Readable>
  ended: Promise<{ code: number | null; out: string; err: string }>
}

interface StartInit {
  /** Code to run before murmur does, as a module. */
  preload?: string
  env?: Record<string, string>
}

function start(t: ExecutionContext, args: readonly string[], { preload, env }: StartInit = {}): Started {
  const options = preload ? ['--import', `data:text/javascript,${encodeURIComponent(preload)}`] : []
  const child = spawn(process.execPath, [...options, bin, ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, ...env },
  })
  t.teardown(() => child.kill('SIGKILL'))
  let out = ''
  let err = ''
  child.stdout.setEncoding('utf8').on('data', text => {
    out += text
  })
  child.stderr.setEncoding('utf8').on('data', text => {
    err += text
  })
  return { child, ended: once(child, 'close').then(([code]) => ({ code, out, err })) }
}

function run(t: ExecutionContext, args: readonly string[], init?: StartInit) {
  return start(t, args, init).ended
}

/** For the tests of what a command does, rather than of how the process starts and ends. */
async function warm(t: ExecutionContext, args: readonly string[]): Started['ended'] {
  const child = startMurmur(t, args)
  const [out, err, { code }] = await Promise.all([readText(child.stdout), readText(child.stderr), child.closed])
  return { code, out, err }
}

async function temporaryFolder(t: ExecutionContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'murmur-cli-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  return folder
}

const SIZES = { layers: 1, width: 16, heads: 2, context: 16 }

/** A run directory as a peer writes it, with freshly initialised parameters. */
async function runDirectory(t: ExecutionContext) {
  const folder = await temporaryFolder(t)
  const text = join(folder, 'text.txt')
  await writeFile(text, 'the quick brown fox jumps over the lazy dog. '.repeat(200))
  const specification = parseSpecification(JSON.stringify({ name: 'fox', model: SIZES, data: { paths: [text] } }))
  const directory = await openRunDirectory(join(folder, 'run'))
  await directory.claim(specification)
  const checkpoint = await freshCheckpoint(directory.paths.checkpoints, specification)
  const events = [...steps(50), exchangeEvent(), exchangeEvent({ outcome: 'busy' })]
  await writeFile(directory.paths.events, `${events.map(event => JSON.stringify(event)).join('\n')}\n{"type":"st`)
  await directory.close()
  return { path: directory.paths.root, checkpoint, run: runId(specification) }
}

/** Every command with its path, such as `bench step`. */
function everyCommand(): { path: string; command: Command }[] {
  const { stdout, stderr } = process
  const output = new Output({ stdout, stderr, env: {} })
  const interrupt = () => {
    throw new Error('nothing runs')
  }
  const below = (parent: Command, before: string[]): { path: string; command: Command }[] =>
    parent.commands.flatMap(command => {
      const own = [...before, command.name()]
      return command.commands.length > 0 ? below(command, own) : [{ path: own.join(' '), command }]
    })
  return below(createProgram({ output, run: runner({ output, interrupt }) }), [])
}

/** As `--help` prints it. */
function helpOf(command: Command): string {
  let text = ''
  command.configureOutput({ writeOut: written => (text += written) }).outputHelp()
  return text
}

test('murmur starts for a user without a home directory, as in a container', async t => {
  const preload = `import os from 'node:os'
    import { syncBuiltinESMExports } from 'node:module'
    os.homedir = () => { throw new Error('no home directory') }
    syncBuiltinESMExports()`
  const { code, err } = await run(t, ['--version'], { preload, env: { XDG_CACHE_HOME: '', LOCALAPPDATA: '' } })
  t.is(code, 0, err)
})

test('the help of every command has examples, --json and --quiet', async t => {
  const { code, out, err } = await run(t, ['--help'])
  t.deepEqual([code, err], [0, ''])
  const commands = everyCommand()
  for (const { path } of commands) t.true(out.includes(`  ${path.split(' ')[0]} `), `${path} is listed`)
  for (const { path, command } of commands) {
    const help = helpOf(command)
    for (const part of [`Usage: murmur ${path}`, '--json', '--quiet', `Examples:\n  $ murmur ${path}`])
      t.true(help.includes(part), `${path}: ${part}`)
  }
  const { path, command } = commands[0]!
  t.deepEqual(await run(t, [...path.split(' '), '--help']), { code: 0, out: helpOf(command), err: '' })
})

test('--version prints the version', async t => {
  const manifest = JSON.parse(await readFile(new URL('../../package.json', import.meta.url), 'utf8'))
  t.deepEqual(await run(t, ['--version']), { code: 0, out: `${manifest.version}\n`, err: '' })
})

/** Prints the URL of every module that a process loads on stderr. */
const printLoaded = `
  import { registerHooks } from 'node:module'
  registerHooks({ load(url, context, next) { process.stderr.write(url + '\\n'); return next(url, context) } })`

test('compiled code is cached for the next start; murmur also starts without a writable cache', async t => {
  const cache = await mkdtemp(join(tmpdir(), 'murmur-cache-'))
  t.teardown(() => rm(cache, { recursive: true, force: true }))
  const withCache = (path: string) => ({ env: { XDG_CACHE_HOME: path, NODE_COMPILE_CACHE: '' } }) // not that of the tests
  t.is((await run(t, ['--version'], withCache(cache))).code, 0)
  t.true((await readdir(join(cacheDirectory({ XDG_CACHE_HOME: cache }), 'compiled'), { recursive: true })).length > 10)
  const { code, err } = await run(t, ['--version'], withCache(`${bin}/nowhere`))
  t.deepEqual({ code, err }, { code: 0, err: '' })
})

test('a command begins with the flags of V8 for which Node has cached its own code', async t => {
  const preload = `import { cachedDataVersionTag } from 'node:v8'
    const tag = cachedDataVersionTag()
    ${oncePrinted('Usage', 'console.error(cachedDataVersionTag() === tag)')}`
  t.like(await run(t, ['--help'], { preload }), { code: 0, err: 'true\n' })
})

test('showing records loads neither the network nor an engine', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'murmur-records-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  await writeFile(join(folder, 'events.jsonl'), `${JSON.stringify(steps(1)[0])}\n`)
  const { code, err } = await run(t, ['status', folder], { preload: printLoaded })
  t.is(code, 0)
  const loaded = err.split('\n')
  t.true(loaded.some(url => url.endsWith('/run-directory-source.ts')))
  t.deepEqual(
    loaded.filter(url => /libp2p|onnxruntime|tensorflow/.test(url)),
    [],
  )
})

test('the help loads nothing heavy', async t => {
  const { code, err } = await run(t, ['--help'], { preload: printLoaded })
  t.is(code, 0)
  const loaded = err.trim().split('\n')
  t.true(loaded.some(url => url.endsWith('/commands/doctor.ts')))
  t.deepEqual(
    loaded.filter(url => /onnxruntime|tensorflow|libp2p|multiformats|zod|yaml|log-update/.test(url)),
    [],
  )
})

test('an unknown command or option fails in one line with the nearest name and exit code 2', async t => {
  for (const [args, message] of [
    [['evaluat'], "unknown command 'evaluat' (Did you mean evaluate?)"],
    [['doctor', '--jsno'], "unknown option '--jsno' (Did you mean --json?)"],
    [['inspect'], "missing required argument 'path'"],
    [['doctor', 'a', 'b'], "too many arguments for 'doctor'. Expected 1 argument but got 2: a, b."],
    [['generate', '--tokens', '-1', 'x'], "option '--tokens <n>' argument '-1' is invalid. Expected an integer >= 0."],
  ] as const) {
    t.deepEqual(await run(t, args), { code: 2, out: '', err: `murmur: ${message}\n` })
  }
  const { code, out } = await run(t, ['doctor', '--json', '--nope'])
  t.is(code, 2)
  t.is(JSON.parse(out).error.code, 'USAGE')
  const bare = await run(t, [])
  t.deepEqual([bare.code, bare.out], [2, ''])
  t.regex(bare.err, /^Usage: murmur[\s\S]*\nmurmur: Expected a command; see `murmur --help`\n$/)
})

test('an old Node fails in one line that says what to do', async t => {
  const preload = "Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '20.20.2' } })"
  const { code, out, err } = await run(t, ['doctor'], { preload })
  t.deepEqual([code, out], [3, ''])
  t.regex(err, /^murmur: found Node 20\.20\.2, needs Node 24 or newer: use "npx murmur <command>" in a clone.*\n$/)
})

test('a bug is reported in one line, and with a stack trace on request', async t => {
  const preload = "process.constrainedMemory = () => { throw new TypeError('surprise') }"
  const { code, out, err } = await run(t, ['doctor', '--json'], { preload })
  t.is(code, 1)
  t.deepEqual(JSON.parse(out).error.code, 'UNEXPECTED')
  t.is(err, 'murmur: surprise (this is a bug in murmur; set MURMUR_DEBUG=1 to print the stack trace)\n')
  const debug = await run(t, ['doctor'], { preload, env: { MURMUR_DEBUG: '1' } })
  t.regex(debug.err, /TypeError: surprise\n {4}at /)
})

test('a reader that closes the pipe, as head does, causes no error', async t => {
  for (const args of [['--help'], ['init', '-'], ['doctor', '--json']]) {
    const { child, ended } = start(t, args)
    child.stdout.destroy()
    const { code, err } = await ended
    t.deepEqual([code, err], [0, ''], args.join(' '))
  }
})

const withFullDisk = existsSync('/dev/full') ? test : test.skip

withFullDisk('a result that cannot be written is a failure', async t => {
  const child = spawn(process.execPath, [bin, 'init', '-'], { stdio: ['ignore', openSync('/dev/full', 'w'), 'pipe'] })
  let err = ''
  child.stderr!.on('data', text => {
    err += text
  })
  const [code] = await once(child, 'close')
  t.is(code, 31)
  t.regex(err, /^murmur: Could not write to stdout: ENOSPC.*\n$/)
})

// Serial, so that other processes of this file do not slow the probes down.
test.serial('doctor prints findings and remedies', async t => {
  const { code, out, err } = await run(t, ['doctor', '--json'])
  t.deepEqual([code, err], [0, ''])
  const { trainingPossible, findings } = JSON.parse(out)
  t.true(trainingPossible)
  const byName = new Map<string, { status: string; found: string; remedy?: string }>(
    findings.map((finding: { name: string }) => [finding.name, finding]),
  )
  for (const name of ['node', 'cpu', 'javascript', 'auto', 'cores', 'memory', 'disk', 'tcp']) {
    t.truthy(byName.get(name)?.found, name)
  }
  for (const name of ['cpu', 'javascript', 'auto']) t.is(byName.get(name)!.status, 'ok', name)
  for (const name of ['webgpu', 'cuda', 'tensorflow', 'mdns']) {
    const finding = byName.get(name)!
    t.true(finding.status === 'ok' || finding.remedy !== undefined, `${name}: ${finding.found}`)
  }
})

test('init writes the default run, and overwrites a file only with --force', async t => {
  const path = join(await temporaryFolder(t), 'run.yaml')
  t.is((await warm(t, ['init', path])).code, 0)
  const text = await readFile(path, 'utf8')
  t.is(runId(parseSpecification(text)), runId(parseSpecification('')))
  await writeFile(path, 'mine')
  t.deepEqual(await warm(t, ['init', path]), {
    code: 2,
    out: '',
    err: `murmur: ${path} already exists; --force overwrites it\n`,
  })
  t.is(await readFile(path, 'utf8'), 'mine')
  t.is((await warm(t, ['init', path, '--force', '--json'])).out, `${JSON.stringify({ path })}\n`)
  t.is(await readFile(path, 'utf8'), text)
  t.is((await warm(t, ['init', '-'])).out, text)
  t.deepEqual(JSON.parse((await warm(t, ['--json', 'init', '-'])).out), { specification: text })
  t.is((await warm(t, ['init', join(path, 'below')])).code, 31)
})

test('inspect shows a run directory and a checkpoint', async t => {
  const { path, checkpoint, run: id } = await runDirectory(t)
  const whole = await warm(t, ['inspect', '--json', path])
  t.deepEqual([whole.code, whole.err], [0, ''])
  const found = JSON.parse(whole.out)
  t.is(found.run, id)
  t.is(found.specification.name, 'fox')
  t.deepEqual([found.checkpoint.step, found.checkpoint.tokens, found.checkpoint.tensors.length], [50, 6400, 16])
  t.like(found.records, { step: 50, exchanges: { tried: 2, ok: 1, failed: { busy: 1 } }, damagedLines: 1 })

  const text = await warm(t, ['inspect', '--tensors', checkpoint])
  t.is(text.code, 0)
  t.regex(text.out, /^step +50$/m)
  t.regex(text.out, /^wte\.weight +256 x 16 +4096 +1\.0\d+$/m)
  t.false(text.out.includes('\u001b'))
})

test('a damaged or missing checkpoint fails in one line', async t => {
  const { path, checkpoint } = await runDirectory(t)
  await truncate(checkpoint, 5000)
  for (const command of ['inspect', 'evaluate', 'generate']) {
    const { code, out, err } = await warm(t, [command, path])
    t.deepEqual([code, out], [30, ''])
    t.regex(err, /^murmur: The checkpoint .*checkpoint-0000000050\.safetensors cannot be used: .*\n$/)
  }
  const { code, err } = await warm(t, ['inspect', join(path, 'nothing')])
  t.is(code, 31)
  t.regex(err, /^murmur: Could not read the checkpoint .*\n$/)
})

test('evaluate is deterministic, and near the loss of guessing for an untrained model', async t => {
  const { path, checkpoint } = await runDirectory(t)
  const first = await warm(t, ['evaluate', '--json', path])
  t.deepEqual([first.code, first.err], [0, ''])
  const result = JSON.parse(first.out)
  t.like(result, { checkpoint, step: 50, tokens: 8 * 8 * SIZES.context })
  t.true(Math.abs(result.validationLoss - Math.log(256)) < 0.1)
  t.is((await warm(t, ['evaluate', '--json', checkpoint])).out, first.out)
  t.is(JSON.parse((await warm(t, ['evaluate', '--json', '--batches', '1', path])).out).tokens, 8 * SIZES.context)
  const missing = await warm(t, ['evaluate', path, '--data', join(path, 'nothing')])
  t.is(missing.code, 11)
  t.regex(missing.err, /^murmur: .*\n$/)
})

test('generate continues a prompt: the same text for the same seed', async t => {
  const { path } = await runDirectory(t)
  const generate = (...args: string[]) =>
    warm(t, ['generate', path, '--prompt', 'the quick', '--tokens', '30', ...args])
  const [plain, json, other] = [await generate(), await generate('--json'), await generate('--seed', '1')]
  t.deepEqual([plain.code, plain.err], [0, ''])
  const { text, step } = JSON.parse(json.out)
  t.is(step, 50)
  t.is(plain.out, `the quick${text}\n`)
  t.not(other.out, plain.out)
  t.is((await generate('--prompt', '')).code, 2)
})

test('generate, evaluate and inspect open a GGUF file', async t => {
  const path = join(await temporaryFolder(t), 'tiny.gguf')
  await writeFile(path, ggufFile(tinyLlama()))
  const generated = await warm(t, ['generate', path, '--json', '--prompt', 'the bird', '--tokens', '5'])
  t.deepEqual([generated.code, generated.err], [0, ''])
  t.like(JSON.parse(generated.out), { checkpoint: path, prompt: 'the bird' })
  const evaluated = await warm(t, ['evaluate', path, '--json', '--batches', '2'])
  t.like(JSON.parse(evaluated.out), { checkpoint: path, tokens: 2 * llamaSettings.context })
  for (const unsuited of [
    ['--precision', 'mixed'],
    ['--memory', '1GB'],
  ]) {
    const { code, err } = await warm(t, ['evaluate', path, ...unsuited])
    t.is(code, 2)
    t.regex(err, new RegExp(`Expected .*${unsuited[0]}.* for a pretrained model`))
  }
  const inspected = await warm(t, ['inspect', path])
  t.regex(inspected.out, /^model +llama, layers 2, .*\nends +<\|end\|>\n/ms)
  await truncate(path, 20_000)
  const cut = await warm(t, ['generate', path])
  t.deepEqual([cut.code, cut.out], [30, ''])
  t.regex(cut.err, /^murmur: The model .* cannot be used: .* truncated.*\n$/)
})

test('quantize writes a smaller model, which generate continues a prompt with', async t => {
  const { path } = await runDirectory(t)
  const file = join(path, 'small.gguf')
  const { code, out, err } = await warm(t, [
    'quantize',
    path,
    '--weights',
    'int4',
    '--output',
    file,
    '--json',
    '--quiet',
  ])
  t.deepEqual([code, err], [0, ''])
  const { bytes, loss, text, tokens } = JSON.parse(out)
  t.true(bytes.after < 0.7 * bytes.before, out)
  t.true(Math.abs(loss.before - Math.log(256)) < 0.1 && Math.abs(loss.difference) < 0.01, out)
  t.deepEqual([text, tokens], ["the run's validation text", 2048])
  const [whole, small] = await Promise.all(
    [path, file].map(model => warm(t, ['generate', model, '--tokens', '5', '--prompt', 'the ', '--json'])),
  )
  t.is(JSON.parse(small!.out).text, JSON.parse(whole!.out).text)
  const again = await warm(t, ['quantize', path, '--output', file])
  t.deepEqual([again.code, again.err], [2, `murmur: ${file} already exists; --force overwrites it\n`])
})

test('shrink makes a family, of which generate uses the largest that fits', async t => {
  const { path } = await runDirectory(t)
  const family = join(path, 'family')
  const shrink = ['shrink', path, '--output', family, '--remove', '0.5', '--steps', '3', '--json', '--quiet']
  const { code, out, err } = await warm(t, shrink)
  t.deepEqual([code, err], [0, ''])
  const { folder, variants } = JSON.parse(out)
  t.is(folder, family)
  t.is(variants[1].steps, 3)
  const kinds = (await readdir(family)).map(name => name.replace(/^.*?(?=\.|-minus|-full)/, '')).toSorted()
  t.deepEqual(kinds, ['-full.gguf', '-minus-50.gguf', '-minus-50.text-kind.json', '.json']) // the run is gone
  t.true(variants[1].parameters < 0.9 * variants[0].parameters, out)
  const [full, half] = await Promise.all(
    [[], ['--variant', 'minus-50']].map(options => warm(t, ['generate', family, '--tokens', '5', ...options])),
  )
  t.regex(full!.err, /^Using full of the family .*: the largest that fits, with .* free\n$/)
  t.regex(half!.err, /^Using minus-50 of the family .*: as asked for\n$/)
  const inspected = await warm(t, ['evaluate', family])
  t.deepEqual(
    [inspected.code, inspected.err],
    [2, `murmur: This folder holds several variants of a model: name one of the .gguf files in ${family}\n`],
  )
})

test('bootstrap prints its addresses and exits gracefully on SIGINT', async t => {
  const identity = join(await temporaryFolder(t), 'bootstrap.key')
  const args = ['bootstrap', '--json', '--listen', '/ip4/127.0.0.1/tcp/0', '--identity', identity]
  const { child, ended } = start(t, args)
  const [line] = await once(createInterface(child.stdout), 'line')
  const { peer, addresses } = JSON.parse(line)
  t.true(addresses.every((address: string) => address.endsWith(`/p2p/${peer}`)))
  const port = addresses[0].split('/')[4]
  const taken = await warm(t, ['bootstrap', '--listen', `/ip4/127.0.0.1/tcp/${port}`, '--identity', `${identity}2`])
  t.is(taken.code, 22)
  t.regex(taken.err, /^murmur: .*\n$/)
  child.kill('SIGINT')
  const { code, err } = await ended
  t.is(code, 0)
  t.regex(err, /^SIGINT: closing connections/m)
})
