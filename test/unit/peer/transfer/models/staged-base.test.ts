import { existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { silentTelemetry } from '../../../../../src/core/events/telemetry.ts'
import { type Clock, systemClock } from '../../../../../src/core/time/clock.ts'
import { memoryNetwork } from '../../../../../src/network/memory.ts'
import { openRunModels } from '../../../../../src/peer/transfer/models/run-models.ts'
import { hashGguf, readIndex, shardPath } from '../../../../../src/pretrained/gguf/gguf-file.ts'
import { runPaths } from '../../../../../src/run/checkpoint/run-directory.ts'
import { allowCopies } from '../../../../../src/run/model-files/allowed-copies.ts'
import { indexOf } from '../../../../../src/run/model-files/base-index.ts'
import { identifyModels } from '../../../../../src/run/model-files/identify-models.ts'
import { ModelCache } from '../../../../../src/run/model-files/model-cache.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'
import { ggufFile } from '../../../../support/gguf-file.ts'
import { tinyLlama } from '../../../../support/tiny-gguf.ts'
import { tinyModelFolder } from '../../../../support/tiny-model-folder.ts'
import { processFolder } from '../../../../support/tiny-text.ts'
import { linkingCache } from '../../../../support/viewed-models.ts'

const { signal } = new AbortController()
const root = processFolder()
const newFolder = (): string => mkdtempSync(join(root, 'f-'))
/** Skips the pauses between rounds of asking. */
const clock: Clock = { ...systemClock, sleep: (ms, signal) => systemClock.sleep(ms <= 1000 ? 1 : 1e9, signal) }

async function setUp(file = 'base.gguf', whole = new ModelCache(newFolder())) {
  const [here, network] = [newFolder(), memoryNetwork()]
  writeFileSync(join(here, 'base.gguf'), ggufFile(tinyLlama()))
  const specification = await identifyModels(
    parseSpecification(JSON.stringify({ base: file, adapter: {}, stages: 2 })),
    here,
    whole,
    signal,
  )
  const base = specification.base!
  const host = async (id: string, part: number, sources: string[], cache = new ModelCache(newFolder())) => {
    const [transport, paths] = [network.transport(id), runPaths(newFolder())]
    await transport.start()
    for (const source of sources) await transport.learn(source, [`/memory/${source}`])
    if (id === 'founder') await allowCopies(paths, base.sha256)
    await openRunModels(
      { transport, candidates: () => sources, paths, telemetry: silentTelemetry, cache, clock, part },
      specification,
      signal,
    )
    const index = (await cache.indexes.find(base.index!))!
    const files = (index ? await readIndex(index) : []).map(shard => [shard.name, shardPath(index, shard)] as const)
    return { cache, index, held: Object.fromEntries(files.filter(([, path]) => existsSync(path))) }
  }
  await host('founder', 0, [], whole)
  return { base, whole, host }
}

test("a peer holds its stage's shards alone and passes them on; all stages together are the file", async t => {
  const { base, host } = await setUp()
  t.is(base.index!.sha256, '611acbacd0bc1202723933d649809e7da55e0dcace2521c18787f5a87fb93b63', 'run ids depend on it')
  t.deepEqual(Object.keys((await host('a', 0, ['founder'])).held), ['header', 'ends', 'blocks-0'])
  const b = await host('b', 1, ['a', 'founder'])
  t.deepEqual(Object.keys(b.held), ['header', 'blocks-1'])
  await t.throwsAsync(hashGguf(b.index), { message: /is missing/ })
  await host('moved', 0, ['a'], b.cache)
  t.like(base, await hashGguf(b.index))
})

test("stages fetch their shards from a view of the founder's folder, which is indexed once", async t => {
  const folder = await tinyModelFolder(t)
  const { base, whole, host } = await setUp(folder, linkingCache())
  t.regex((await whole.find(base))!, /\.gguf-view$/)
  t.is((await indexOf('not read', base.sha256, whole, signal)).content.length, base.index!.bytes)
  const { cache, index } = await host('a', 0, ['founder'])
  await host('b', 1, ['founder'], cache)
  t.like(base, await hashGguf(index))
})

test('a damaged shard is refused from a peer, and fetched again by its holder', async t => {
  const { host } = await setUp()
  const b = await host('b', 1, ['founder'])
  const good = readFileSync(b.held['blocks-1']!)
  writeFileSync(b.held['blocks-1']!, good.with(100, good[100]! ^ 1))
  await t.throwsAsync(host('c', 1, ['b']), { code: 'MODEL_MISSING', message: /blocks-1.*SHA-256/ })
  for (const { held } of [await host('d', 1, ['b', 'founder']), await host('restarted', 1, ['d'], b.cache)])
    t.true(good.equals(readFileSync(held['blocks-1']!)))
})

test('a base or shards from another run are used, but not given away', async t => {
  const { whole, host } = await setUp()
  await host('has-file', 1, [], whole)
  await host('has-shards', 1, [], (await host('b', 1, ['founder'])).cache)
  await t.throwsAsync(host('c', 1, ['has-file', 'has-shards']), { code: 'MODEL_MISSING' })
})
