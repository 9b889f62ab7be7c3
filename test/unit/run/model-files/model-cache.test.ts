import { createHash } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { ModelCache } from '../../../../src/run/model-files/model-cache.ts'
import { frozenLock } from '../../../support/frozen-lock.ts'
import { processFolder } from '../../../support/tiny-text.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const folder = processFolder()
const signal = new AbortController().signal
const content = 'a model'
const model = { sha256: createHash('sha256').update(content).digest('hex'), bytes: content.length }

const newCache = () => {
  const directory = mkdtempSync(join(folder, 'cache-'))
  return { directory, cache: new ModelCache(directory) }
}

test('a file of the user is kept, twice too, and found as long as nobody changes it', async t => {
  const { directory, cache } = newCache()
  const add = async () =>
    await cache.adopt(await cache.write(join(folder, 'own.gguf'), [Buffer.from(content)], { signal }), { signal })
  t.is(await cache.find(model), undefined)
  await add()
  await add()
  const path = (await cache.find(model))!
  t.is(readFileSync(path, 'utf8'), content)
  t.deepEqual(readdirSync(directory), [`${model.sha256}.gguf`])
  writeFileSync(path, 'a Model')
  t.is(await cache.find(model), undefined)
  // What a killed process left of a copy is not left for ever.
  writeFileSync(`${path}.partial`, 'a mo')
  await add()
  t.deepEqual(readdirSync(directory), [`${model.sha256}.gguf`])
  t.is(await cache.find(model), path)
})

test('two peers that need a file at once make it once', async t => {
  const { directory, cache } = newCache()
  let made = 0
  const waiting = Promise.withResolvers<number | undefined>()
  const init = {
    async make(path: string) {
      made += 1
      await waiting.promise
      await writeFile(path, content)
    },
    onWaiting: waiting.resolve,
  }
  const [a, b] = await Promise.all([cache.obtain(model, init, signal), cache.obtain(model, init, signal)])
  t.is(a, b)
  t.is(made, 1)
  t.is(await waiting.promise, process.pid)
  t.deepEqual(readdirSync(directory), [`${model.sha256}.gguf`])
})

test('what an interrupted attempt has left is there for the next one', async t => {
  const { cache } = newCache()
  const broken = async (path: string) => {
    await writeFile(path, 'a mo')
    throw new Error('interrupted')
  }
  await t.throwsAsync(cache.obtain(model, { make: broken }, signal), { message: 'interrupted' })
  const make = async (path: string) => await writeFile(path, `${readFileSync(path, 'utf8')}del`)
  t.is(readFileSync(await cache.obtain(model, { make }, signal), 'utf8'), content)
})

/** Elsewhere a frozen process loses its lock. */
const onLinux = process.platform === 'linux' ? test : test.skip

onLinux('who waits for a stuck process reads a damaged model once, and gives up', async t => {
  const { directory } = newCache()
  const path = join(directory, `${model.sha256}.gguf`)
  writeFileSync(path, 'a Model')
  await frozenLock(`${path}.lock`)
  const clock = virtualClock()
  const cache = new ModelCache(directory, clock)
  let reads = 0
  const find = cache.find.bind(cache)
  cache.find = async (...args) => {
    reads += 1
    return await find(...args)
  }
  const make = async () => void t.fail('another process makes it')
  let failure: unknown
  cache.obtain(model, { make }, signal).catch(error => {
    failure = error
  })
  while (!failure) await clock.advance(1000)
  t.like(failure, { code: 'TIMED_OUT' })
  t.is(reads, 1)
})
