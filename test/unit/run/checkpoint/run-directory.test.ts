import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { isErrorCode, MurmurError } from '../../../../src/core/errors.ts'
import { thisProcess } from '../../../../src/core/files/lock-owner.ts'
import { RUN_MARK } from '../../../../src/core/files/run-folder.ts'
import { openRunDirectory, readRunSpecification, runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { canonicalSpecification, runId } from '../../../../src/run/specification/run-id.ts'

const here = await thisProcess()

function folder(t: ExecutionContext): string {
  const path = mkdtempSync(join(tmpdir(), 'murmur-run-'))
  t.teardown(() => rmSync(path, { recursive: true, force: true }))
  return join(path, 'runs', 'one')
}

test('a run directory is made, claimed and found again', async t => {
  const path = folder(t)
  const run = parseSpecification('name: "two: words"\ndata: {paths: ["*.txt"]}')
  const directory = await openRunDirectory(path)
  t.is(await readRunSpecification(directory.paths), undefined)
  await directory.claim(run)
  await directory.close()

  const again = await openRunDirectory(path)
  t.teardown(() => again.close())
  await again.claim(run)
  t.is(canonicalSpecification((await readRunSpecification(runPaths(path)))!), canonicalSpecification(run))
  t.deepEqual(readdirSync(path).toSorted(), [RUN_MARK, 'checkpoints', 'lock', 'run.yaml'])
  t.is(again.paths.identity, join(path, 'identity.key'))
  t.is(again.paths.events, join(path, 'events.jsonl'))
})

const moduleRun = (sha256: string) =>
  parseSpecification(`name: own\nmodel: {module: ./my-model.ts, sha256: ${sha256.repeat(64)}}`)

const withModes = process.platform === 'win32' ? test.skip : test
withModes('a run directory is closed to other accounts once, so that its owner can open it again', async t => {
  const path = folder(t)
  const modeAfterStart = async (mode?: number): Promise<number> => {
    if (mode) chmodSync(path, mode)
    await (await openRunDirectory(path)).close()
    return statSync(path).mode & 0o777
  }
  t.is(await modeAfterStart(), 0o700)
  t.is(await modeAfterStart(0o750), 0o750)
  rmSync(join(path, RUN_MARK))
  t.is(await modeAfterStart(0o755), 0o700)
})

test('a run that left no checkpoint makes room for another; its records stay', async t => {
  const directory = await openRunDirectory(folder(t))
  t.teardown(() => directory.close())
  await directory.claim(moduleRun('a'))
  writeFileSync(directory.paths.events, 'of the first')
  writeFileSync(join(directory.paths.checkpoints, 'checkpoint-0000000001.safetensors.tmp'), 'half')
  await directory.claim(moduleRun('b'))
  t.is(runId((await readRunSpecification(directory.paths))!), runId(moduleRun('b')))
  t.false(existsSync(directory.paths.events))
  t.is(readFileSync(join(directory.paths.root, `events-${runId(moduleRun('a'))}.jsonl`), 'utf8'), 'of the first')
})

test('a directory of another run that was trained is refused and left alone', async t => {
  const directory = await openRunDirectory(folder(t))
  t.teardown(() => directory.close())
  await directory.claim(parseSpecification('name: first'))
  writeFileSync(join(directory.paths.checkpoints, 'checkpoint-0000000001.safetensors'), '')
  const before = readFileSync(directory.paths.specification, 'utf8')
  const error = await t.throwsAsync(() => directory.claim(parseSpecification('name: second')), {
    instanceOf: MurmurError,
  })
  t.is(error.code, 'RUN_MISMATCH')
  t.regex(error.message, /holds run [0-9a-f]{32} \("first"\): expected [0-9a-f]{32} \("second"\)/)
  t.is(readFileSync(directory.paths.specification, 'utf8'), before)
})

test('a specification that was damaged is named', async t => {
  const directory = await openRunDirectory(folder(t))
  t.teardown(() => directory.close())
  writeFileSync(directory.paths.specification, 'stepz: 3')
  const error = await t.throwsAsync(() => directory.claim(parseSpecification('')), { instanceOf: MurmurError })
  t.is(error.code, 'SPECIFICATION_INVALID')
  t.true(error.message.startsWith(directory.paths.specification))
})

test('one process at a time opens a directory', async t => {
  const path = folder(t)
  const first = await openRunDirectory(path)
  const error = await t.throwsAsync(() => openRunDirectory(path), { instanceOf: MurmurError })
  t.is(error.code, 'STORAGE_FAILED')
  t.true(error.message.includes(`in use by process ${process.pid}`) && error.message.includes(path))
  await first.close()
  const second = await openRunDirectory(path)
  await first.close() // must not let a third one in
  t.true(isErrorCode(await t.throwsAsync(() => openRunDirectory(path)), 'STORAGE_FAILED'))
  await second.close()
  t.deepEqual(readdirSync(path).toSorted(), [RUN_MARK, 'checkpoints'])
})

test('one of many concurrent openers succeeds, also over the lock of a dead process', async t => {
  for (const stale of [false, true]) {
    const path = folder(t)
    await (await openRunDirectory(path)).close()
    if (stale) writeFileSync(runPaths(path).lock, lockOf(await deadPid()))
    const tries = await Promise.allSettled(Array.from({ length: 8 }, () => openRunDirectory(path)))
    const opened = tries.filter(tried => tried.status === 'fulfilled')
    t.is(opened.length, 1)
    await opened[0]!.value.close()
    t.deepEqual(readdirSync(path).toSorted(), [RUN_MARK, 'checkpoints'])
  }
})

const lockOf = (pid: number) => JSON.stringify({ ...here, pid, began: '', token: 't' })

async function deadPid(): Promise<number> {
  const child = spawn(process.execPath, ['-e', ''])
  await once(child, 'exit')
  return child.pid!
}

/** A process that opens a run directory and says so. */
function holder(path: string): ChildProcess {
  const module = new URL('../../../../src/run/checkpoint/run-directory.ts', import.meta.url).href
  const script = `await (await import('${module}')).openRunDirectory(process.argv[1]); console.log('open'); setInterval(() => {}, 1000)`
  return spawn(process.execPath, ['--input-type=module', '-e', script, path], { stdio: ['ignore', 'pipe', 'inherit'] })
}

test('a live process keeps its lock, a killed one loses it', async t => {
  const path = folder(t)
  const child = holder(path)
  const exited = once(child, 'exit')
  t.teardown(() => child.kill('SIGKILL'))
  await once(child.stdout!, 'data')
  const error = await t.throwsAsync(() => openRunDirectory(path), { instanceOf: MurmurError })
  t.is(error.details.pid, child.pid)
  child.kill('SIGKILL')
  await exited
  await (await openRunDirectory(path)).close()
})

test('a lock that is no lock, or of a process id that is used again, is taken over', async t => {
  const path = folder(t)
  await (await openRunDirectory(path)).close()
  const locks = ['nonsense', '{"pid":-1}', lockOf(await deadPid())]
  if (process.platform === 'linux') {
    locks.push(JSON.stringify({ ...here, began: 'another boot/1', token: 't' }))
  }
  for (const lock of locks) {
    writeFileSync(runPaths(path).lock, lock)
    await (await openRunDirectory(path)).close()
  }
  t.deepEqual(readdirSync(path).toSorted(), [RUN_MARK, 'checkpoints'])
})

test('a directory that cannot be made is one clear line', async t => {
  const path = folder(t)
  await (await openRunDirectory(path)).close()
  const file = join(path, 'file')
  writeFileSync(file, '')
  const error = await t.throwsAsync(() => openRunDirectory(join(file, 'run')), { instanceOf: MurmurError })
  t.is(error.code, 'STORAGE_FAILED')
  t.regex(error.message, /Could not create the run directory/)
})
