// Own process: its tests mostly wait, and can do so side by side.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, utimesSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import test, { type ExecutionContext } from 'ava'
import { describeHolder, isLocked, tryLock } from '../../../../src/core/files/file-lock.ts'
import { thisProcess } from '../../../../src/core/files/lock-owner.ts'
import { processFolder } from '../../../support/tiny-text.ts'

const newPath = (): string => join(mkdtempSync(join(processFolder(), 'lock-')), 'lock')
const onLinux = process.platform === 'linux' ? test : test.skip
const ON_NODE2 = `os.hostname = () => 'node2'`

/** A process that takes a new lock between two pieces of code. */
async function holder(t: ExecutionContext, before = '', after = 'setInterval(() => {}, 1000)') {
  const path = newPath()
  const script = `${before}; process.getBuiltinModule('module').syncBuiltinESMExports()
    const { tryLock } = await import('${new URL('../../../../src/core/files/file-lock.ts', import.meta.url)}')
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

const asRoot = process.getuid?.() === 0 ? test : test.skip

/** The holder goes on as another user than the lock's owner, as on an SMB mount. */
const asStranger = (mode: string): string => `
  const lock = process.argv[1], folder = path.dirname(lock)
  for (const each of [folder, path.dirname(folder)]) fs.chmodSync(each, 0o755)
  fs.chmodSync(lock, ${mode})
  const { onRenewalFailure } = await import('${new URL('../../../../src/core/files/lock-renewal.ts', import.meta.url)}')
  onRenewalFailure(lock, code => fs.writeSync(2, code))
  process.setuid(65534)
  setInterval(() => {}, 1000)`

asRoot('a process on another host keeps a lock that it may write, but does not own', async t => {
  const { path } = await holder(t, ON_NODE2, asStranger('0o666'))
  utimesSync(path, 1, 1)
  t.true(await isLocked(path))
})

asRoot('a holder is told when it cannot renew its lock', async t => {
  const { child } = await holder(t, ON_NODE2, asStranger('0o644'))
  t.is(String(await once(child.stderr, 'data')), 'EACCES')
})

test('a holder has one look at its lock under way while the file server pauses', async t => {
  const pause = `let looks = 0
    fs.promises.open = () => new Promise(() => looks++)
    process.getBuiltinModule('module').syncBuiltinESMExports()
    setTimeout(() => fs.writeSync(2, String(looks)), 3500)`
  t.is(await text((await holder(t, '', pause)).child.stderr), '1')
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
    fs.writeFileSync(process.argv[1], JSON.stringify(${JSON.stringify({ ...(await thisProcess()), began: '' })}))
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
