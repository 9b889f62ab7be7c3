import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { registerPeer, threadShare } from '../../../../src/core/machine/machine-share.ts'

function folder(t: ExecutionContext): string {
  const path = mkdtempSync(join(tmpdir(), 'murmur-share-'))
  t.teardown(() => rmSync(path, { recursive: true, force: true }))
  return path
}

test('peers share the cores of a machine', async t => {
  const path = join(folder(t), 'peers')
  t.is(await threadShare(path, 8), 8)
  const first = await registerPeer(path)
  t.is(await threadShare(path, 8), 8)
  const others = await Promise.all([registerPeer(path), registerPeer(path)])
  t.is(await threadShare(path, 8), 2)
  t.is(await threadShare(path, 2), 1)
  for (const lock of [first, ...others]) await lock!.release()
  t.is(await threadShare(path, 8), 8)
  t.deepEqual(readdirSync(path), [])
})

test('a killed peer no longer counts, and the next one removes its file', async t => {
  const path = folder(t)
  const module = new URL('../../../../src/core/machine/machine-share.ts', import.meta.url).href
  const script = `await (await import('${module}')).registerPeer(process.argv[1]); console.log('registered'); setInterval(() => {}, 1000)`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script, path], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.teardown(() => child.kill('SIGKILL'))
  await once(child.stdout, 'data')
  const own = await registerPeer(path)
  t.is(await threadShare(path, 8), 4)
  const exited = once(child, 'exit')
  child.kill('SIGKILL')
  await exited
  t.is(await threadShare(path, 8), 8)
  t.is(readdirSync(path).length, 2)
  const next = await registerPeer(path)
  t.is(readdirSync(path).length, 2)
  await Promise.all([own, next].map(lock => lock!.release()))
})

test('a peer on another host with the same home neither counts nor is removed', async t => {
  const path = folder(t)
  writeFileSync(join(path, '1.lock'), JSON.stringify({ pid: process.pid, host: 'node2' }))
  const own = await registerPeer(path)
  t.is(await threadShare(path, 8), 8)
  await own!.release()
  t.deepEqual(readdirSync(path), ['1.lock'])
})

test('without a writable folder a peer has the machine to itself', async t => {
  const file = join(folder(t), 'file')
  writeFileSync(file, '')
  t.is(await registerPeer(join(file, 'peers')), undefined)
  t.is(await threadShare(join(file, 'peers'), 8), 8)
})
