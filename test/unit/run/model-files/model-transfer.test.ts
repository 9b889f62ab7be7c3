import { createHash } from 'node:crypto'
import { mkdtempSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { PartialFile } from '../../../../src/core/files/partial-file.ts'
import { random } from '../../../../src/core/math/random.ts'
import { type Clock, systemClock } from '../../../../src/core/time/clock.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import type { Transport } from '../../../../src/network/transport.ts'
import { fetchModel } from '../../../../src/peer/transfer/models/fetch-model.ts'
import { MODEL_PROTOCOL, modelMessages, PIECE } from '../../../../src/peer/transfer/models/model-protocol.ts'
import { type ServedFile, serveModels } from '../../../../src/peer/transfer/models/serve-models.ts'
import { servedFile } from '../../../../src/peer/transfer/models/served-file.ts'
import { faultyTransport } from '../../../support/faulty-transport.ts'
import { processFolder } from '../../../support/tiny-text.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const folder = processFolder()
const signal = new AbortController().signal
const endless = virtualClock()
/** Pauses take no time, and no deadline passes, however busy this machine is. */
const clock = {
  ...systemClock,
  sleep: (ms: number, signal?: AbortSignal) => (ms > 1000 ? endless.sleep(ms, signal) : systemClock.sleep(0, signal)),
}

/** Two whole pieces and a part. */
const content = Buffer.alloc(2 * PIECE + 12_345)
const stream = random('model')
for (let i = 0; i + 4 < content.length; i += 4) content.writeUInt32LE(stream.integer(2 ** 32), i)
const sha256 = createHash('sha256').update(content).digest('hex')
const model = { file: 'teacher.gguf', sha256, bytes: content.length }

const fileWith = (name: string, bytes: Uint8Array): string => {
  const path = join(folder, name)
  writeFileSync(path, bytes)
  return path
}
const good = fileWith('good', content)
const changed = Buffer.from(content)
changed[PIECE + 5]! ^= 1
const forged = fileWith('forged', changed)

const found = (path: string | undefined) =>
  path === undefined || path === 'soon' ? path : servedFile(path, statSync(path).size)

/** Sources that serve a file each, or what `pathOf` says, and a joiner that asks them in this order. */
async function swarm(
  sources: Readonly<Record<string, (sha256: string) => string | undefined>>,
  wrap: (transport: Transport, id: string) => Transport = transport => transport,
) {
  const network = memoryNetwork()
  const ids = Object.keys(sources)
  for (const id of ids) {
    const transport = wrap(network.transport(id), id)
    await transport.start()
    await serveModels({ transport, clock, find: sha256 => found(sources[id]!(sha256)) })
  }
  const joiner = network.transport('joiner')
  await joiner.start()
  for (const id of ids) await joiner.learn(id, [`/memory/${id}`])
  const path = join(mkdtempSync(join(folder, 'joiner-')), 'fetched')
  const progress: number[] = []
  const onProgress = (done: number) => progress.push(done)
  const fetch = async () => {
    await using into = await PartialFile.open(path)
    await fetchModel({ transport: joiner, candidates: () => ids, clock }, { model, into, onProgress }, signal)
  }
  return { network, path, progress, fetch }
}

test('a file of several pieces arrives as it is', async t => {
  const { path, progress, fetch } = await swarm({ a: () => good })
  await fetch()
  t.true(readFileSync(path).equals(content))
  t.is(progress.at(-1), content.length)
})

test('another source goes on where one broke off, and so does the next attempt of the same peer', async t => {
  const streams: Record<string, number> = { a: 0, b: 0 }
  const wrap = (transport: Transport, id: string) =>
    faultyTransport(transport, ({ stream, operation, kind, when }) => {
      if (when === 'before' && kind === 'sendBulk') streams[id] = streams[id]! + 1
      return id === 'a' && stream === 0 && operation === 5 && when === 'before' // its second piece
    })
  const { network, path, fetch, progress } = await swarm({ a: () => good, b: () => good }, wrap)
  await fetch()
  t.deepEqual(streams, { a: 2, b: 2 })
  t.true(readFileSync(path).equals(content))

  writeFileSync(path, content.subarray(0, PIECE))
  progress.length = 0
  network.kill('a')
  await fetch()
  t.true(progress[0]! > PIECE)
  t.true(readFileSync(path).equals(content))
})

test('a file that is there as a whole is checked, not fetched', async t => {
  const { path, progress, fetch } = await swarm({})
  writeFileSync(path, content)
  await fetch()
  t.deepEqual(progress, [])
})

test('a wrong file is refused, and comes from another source', async t => {
  const { path, fetch } = await swarm({ liar: () => forged, honest: () => good })
  await fetch()
  t.true(readFileSync(path).equals(content))
  const alone = await swarm({ liar: () => forged })
  await t.throwsAsync(alone.fetch(), {
    code: 'MODEL_MISSING',
    message: /^No peer could send the model teacher\.gguf: .*SHA-256/,
  })
})

test('where several sent a part of a wrong file, the one that lies is found', async t => {
  const isFirst = { value: true }
  const wrap = (transport: Transport, id: string) =>
    faultyTransport(transport, ({ operation, when }) => {
      if (id !== 'liar' || operation !== 5 || when !== 'after' || !isFirst.value) return false
      isFirst.value = false
      return true
    })
  const { path, fetch } = await swarm({ liar: () => forged, honest: () => good }, wrap)
  await fetch()
  t.true(readFileSync(path).equals(content))
})

test('a peer without the file, one that may not pass it on, and one that is busy', async t => {
  let answers = 0
  const pathOf = () => (answers++ < 3 ? 'soon' : good)
  const { path, fetch } = await swarm({ none: () => undefined, soon: pathOf })
  await fetch()
  t.true(readFileSync(path).equals(content))
  const { fetch: fetchInVain } = await swarm({ none: () => undefined })
  await t.throwsAsync(fetchInVain(), { code: 'MODEL_MISSING', message: /no copy that it may pass on/ })
})

test('a source of a shorter or longer file is refused before it has sent it', async t => {
  for (const length of [PIECE - 1, content.length + 1]) {
    const other = fileWith(`of ${length}`, Buffer.alloc(length))
    const { progress, fetch } = await swarm({ liar: () => other })
    await t.throwsAsync(fetch(), {
      code: 'MODEL_MISSING',
      message: /Expected from peer liar \d+ bytes of the model, got \d+/,
    })
    t.true((progress.at(-1) ?? 0) < content.length)
  }
})

test('a disk without room for the file is found out before', async t => {
  await using file = await PartialFile.open(join(folder, 'large'))
  await file.requireRoom(1000)
  await t.throwsAsync(file.requireRoom(2 ** 53), {
    code: 'STORAGE_FAILED',
    message: /needs 9\.01 PB more in .* are free/,
  })
})

/** One source that reads the model as the test says, and a joiner that knows it. */
async function pair(read: ServedFile['read'], sourceClock: Clock = clock): Promise<Transport> {
  const network = memoryNetwork()
  const [source, joiner] = [network.transport('a'), network.transport('joiner')]
  await Promise.all([source.start(), joiner.start()])
  await serveModels({ transport: source, clock: sourceClock, find: () => ({ bytes: content.length, read }) })
  await joiner.learn('a', ['/memory/a'])
  return joiner
}

test('the only source may break off again and again while it makes progress', async t => {
  const transport = await pair(async function* (begin, end) {
    const cut = Math.min(end, begin + PIECE / 2)
    for (let at = begin; at < cut; at += 65_536) yield content.subarray(at, Math.min(cut, at + 65_536))
    if (cut < end) throw new Error("The relay's limit")
  })
  await using into = await PartialFile.open(join(folder, 'cut'))
  await fetchModel({ transport, candidates: () => ['a'], clock }, { model, into, onProgress: () => {} }, signal)
  t.is(await into.hash(signal), sha256)
})

test('a source waits for a joiner to whom a piece takes a minute to travel', async t => {
  const time = virtualClock()
  const joiner = await pair(async function* (begin, end) {
    yield content.subarray(begin, end)
  }, time)
  const channel = await joiner.open('a', MODEL_PROTOCOL.id, signal)
  let begin = 0
  while (begin < content.length) {
    await modelMessages.send(channel, { type: 'want', sha256, begin }, signal)
    const { bytes } = await modelMessages.receive(channel, ['piece'], signal)
    for await (const chunk of channel.receiveBulk(bytes, signal)) begin += chunk.length
    await time.advance(60_000)
  }
  t.is(begin, content.length)
})
