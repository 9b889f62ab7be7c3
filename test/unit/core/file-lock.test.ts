// Own process: its tests mostly wait, and can do so side by side.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, utimesSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import test, { type ExecutionContext } from 'ava'
import { describeHolder, isLocked, tryLock } from '../../../src/core/file-lock.ts'
import { processFolder } from '../../support/tiny-text.ts'

const newPath = (): string => join(mkdtempSync(join(processFolder(), 'lock-')), 'lock')
const onLinux = process.platform === 'linux' ? test : test.skip
const ON_NODE2 = `os.hostname = () => 'node2'`

/** A process that takes a new lock between two pieces of code. */
async function holder(t: ExecutionContext, before = '', after = 'setInterval(() => {}, 1000)') {
  const path = newPath()
  const script = `${before}; process.getBuiltinModule('module').syncBuiltinESMExports()
    const { tryLock } = await import('${new URL('../../../src/core/file-lock.ts', import.meta.url)}')
    if (await tryLock(process.argv[1])) { fs.writeSync(1, 'held'); ${after} }`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script, path])
  t.teardown(() => child.kill('SIGKILL'))
  await once(child.stdout, 'data')
  return { path, child }
}

test('a process on another host keeps its lock while it computes without yielding', async t => {
  const { path, child } = await holder(t, ON_NODE2, 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)')
  t.is(await tryLock(path), undefined)
  t.is(await describeHolder(path), `process ${child.pid} on node2`)
  utimesSync(path, 1, 1) // as if its clock were slow
  t.true(await isLocked(path))
})

test('one of several processes takes over from a killed one on another host', async t => {
  const { path, child } = await holder(t, ON_NODE2)
  child.kill('SIGKILL')
  await once(child, 'exit')
  utimesSync(path, 1, 1)
  const locks = (await Promise.all([1, 2, 3, 4].map(() => tryLock(path)))).filter(Boolean)
  t.is(locks.length, 1)
  await locks[0]!.release()
  t.deepEqual(readdirSync(dirname(path)), [])
})

for (const hasEnded of [false, true]) {
  onLinux(`a paused process ends when it finds that another ${hasEnded ? 'had' : 'has'} its lock`, async t => {
    const { path, child } = await holder(t, ON_NODE2)
    child.kill('SIGSTOP')
    utimesSync(path, 1, 1)
    const lock = (await tryLock(path))!
    if (hasEnded) await lock.release()
    child.kill('SIGCONT')
    t.regex(await text(child.stderr), /Another process took over/)
    t.is(await lock.isHeld(), !hasEnded)
    await lock.release()
  })
}

onLinux('a paused process of this machine keeps its lock', async t => {
  const { path, child } = await holder(t)
  child.kill('SIGSTOP')
  utimesSync(path, 1, 1)
  t.is(await tryLock(path), undefined)
})

test('without start times, a reused process id keeps no lock', async t => {
  const { path } = await holder(
    t,
    `Object.defineProperty(process, 'platform', { value: 'darwin' })
    fs.writeFileSync(process.argv[1], JSON.stringify({ pid: process.ppid, began: '' }))
    fs.utimesSync(process.argv[1], 1, 1)`,
  )
  t.not(await describeHolder(path), `process ${process.pid}`)
})

test('an empty lock is watched, until an interrupt or its expiry', async t => {
  const path = newPath()
  writeFileSync(path, '')
  await t.throwsAsync(tryLock(path, { signal: AbortSignal.abort(new Error('stop')) }), { message: 'stop' })
  utimesSync(path, 1, 1)
  t.false(await isLocked(path))
})
