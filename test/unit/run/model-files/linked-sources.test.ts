import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { createModel } from '../../../../src/compute/models/registry.ts'
import { sha256Of } from '../../../../src/core/bytes/sha256.ts'
import { privateCache } from '../../../../src/core/files/cache-directory.ts'
import { knownHash, rememberHash } from '../../../../src/core/files/remembered-hash.ts'
import { folderToGguf } from '../../../../src/pretrained/gguf/folder-to-gguf.ts'
import { openGguf } from '../../../../src/pretrained/gguf/open-gguf.ts'
import { planGguf } from '../../../../src/pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../../../src/pretrained/gguf/write-gguf.ts'
import { cachedModelPath } from '../../../../src/run/model-files/cached-model-path.ts'
import { cacheModel } from '../../../../src/run/model-files/identify-models.ts'
import { folderWith } from '../../../support/data-files.ts'
import { ggufFile } from '../../../support/gguf-file.ts'
import { failing, replaceBuiltin } from '../../../support/replace-builtin.ts'
import { tinyLlama } from '../../../support/tiny-gguf.ts'
import { ggufBytes, linkingCache, savedFolder } from '../../../support/viewed-models.ts'

const { signal } = new AbortController()
/** Its weights exceed 1 MiB, from which hashes are remembered. */
const llama = createModel.settings.parse({ kind: 'llama', layers: 2, width: 256, heads: 4, inner: 256, context: 32 })
const { copyFile } = fs
const KINDS = ['folder', 'GGUF file'] as const

/** @param refused the links that the file system lacks, beside clones */
async function setUp(t: ExecutionContext, kind: (typeof KINDS)[number], ...refused: ('link' | 'symlink')[]) {
  process.env.XDG_CACHE_HOME = folderWith({})
  replaceBuiltin(t, fs, {
    ...Object.fromEntries(refused.map(call => [call, failing(call, 'EXDEV')])),
    copyFile: (from, to, mode = 0) =>
      mode & fs.constants.COPYFILE_FICLONE_FORCE ? failing('copyfile', 'ENOTSUP')() : copyFile(from, to, mode),
  })
  const [folder, cache] = [await savedFolder(llama, 'bfloat16'), linkingCache(privateCache('models'))]
  const weights = join(folder, kind === 'folder' ? 'model.safetensors' : 'base.gguf')
  if (kind !== 'folder') await folderToGguf(folder, weights, signal)
  const original = readFileSync(weights)
  await rememberHash(weights, sha256Of(original))
  const said: string[] = []
  const init = { signal, onProgress: () => said.push('converting'), onWarning: (text: string) => said.push(text) }
  const named = { file: kind === 'folder' ? folder : weights, sha256: '', bytes: 0 }
  const model = { ...named, ...(await cacheModel(named, cache, init)) }
  const found = async (): Promise<string> => sha256Of(await ggufBytes(await cachedModelPath(model, cache)))
  const exportOnto = async (): Promise<unknown> =>
    kind === 'folder'
      ? await savedFolder(llama, 'float16', value => -value, folder)
      : await writeGguf(weights, await planGguf(await openGguf(weights), 'int8'), signal)
  return { folder, cache, weights, original, said, init, named, model, found, exportOnto }
}

const LOST = {
  code: 'MODEL_MISSING',
  message: /^The model .* has been changed or removed .*: put the original back.*$/,
}
/** Windows allows most users no symbolic links. */
const withSymlinks = process.platform === 'win32' ? test.serial.skip : test.serial

for (const kind of KINDS) {
  test.serial(`a ${kind} is linked and read once, and the base outlives an export onto it and its removal`, async t => {
    const { folder, cache, weights, original, said, init, named, model, found, exportOnto } = await setUp(t, kind)
    t.is(statSync(weights).nlink, 2)
    t.is(await knownHash(weights), sha256Of(original), "the Hub's cache need not verify it again")
    said.length = 0
    t.like(model, await cacheModel(named, cache, init))
    t.deepEqual(said, [])
    await exportOnto()
    t.is(await found(), model.sha256)
    rmSync(folder, { recursive: true })
    t.is(await found(), model.sha256)
    t.like(model, await cacheModel(model, cache, init))
  })

  test.serial(`a ${kind} that is written in place is refused by name, until it is restored or fetched`, async t => {
    const { cache, weights, original, init, model, found } = await setUp(t, kind)
    const whole = await ggufBytes(await cachedModelPath(model, cache))
    const changed = original.with(-2000, original.at(-2000)! ^ 1).with(-2001, original.at(-2001)! ^ 1)
    // An older time of modification makes the change visible however coarse the file system's clock is.
    await fs.writeFile(weights, changed).then(() => fs.utimes(weights, 1, 1))
    await t.throwsAsync(found(), LOST)
    await t.throwsAsync(cacheModel(model, cache, init), LOST)
    writeFileSync(weights, original)
    t.is(await found(), model.sha256)
    writeFileSync(weights, 'cut short')
    await cache.obtain(model, { make: path => fs.writeFile(path, whole) }, signal)
    t.deepEqual([await found(), readFileSync(weights, 'utf8')], [model.sha256, 'cut short'])
    t.false(await cache.isLinked(model))
  })

  withSymlinks(`a ${kind} on another file system gets a warning, and its removal is named`, async t => {
    const { folder, cache, said, init, model, found } = await setUp(t, kind, 'link')
    t.regex(said.at(-1)!, /no hard link to .*: leave that in place/)
    t.is(await found(), model.sha256)
    rmSync(folder, { recursive: true })
    await t.throwsAsync(found(), LOST)
    await t.throwsAsync(cacheModel(model, cache, init), LOST)
  })

  withSymlinks(`a ${kind} on another file system is saved before an export replaces it`, async t => {
    const { weights, original, model, found, exportOnto } = await setUp(t, kind, 'link')
    await exportOnto()
    t.false(original.equals(readFileSync(weights)))
    t.is(await found(), model.sha256)
  })

  test.serial(`a ${kind} is copied where there are no links`, async t => {
    const { weights, model, found } = await setUp(t, kind, 'link', 'symlink')
    writeFileSync(weights, 'another')
    t.is(await found(), model.sha256)
  })
}

test.serial('a split GGUF model is a view of its parts', async t => {
  const [folder, cache] = [folderWith({}), linkingCache()]
  const { metadata, tensors } = tinyLlama()
  const entries = Object.entries(tensors)
  const paths = [entries.slice(0, 5), entries.slice(5)].map((own, i) => {
    const path = join(folder, `model-0000${i + 1}-of-00002.gguf`)
    const split = { ...(i === 0 && metadata), 'split.no': i, 'split.count': 2 }
    writeFileSync(path, ggufFile({ metadata: split, tensors: Object.fromEntries(own) }))
    return path
  })
  const merged = await ggufBytes(paths[0]!)
  const content = await cacheModel({ file: paths[1]!, sha256: '', bytes: 0 }, cache, { signal })
  t.deepEqual(content, { sha256: sha256Of(merged), bytes: merged.length })
  rmSync(folder, { recursive: true })
  const view = (await cache.find(content))!
  t.regex(view, /\.gguf-view$/)
  t.true(merged.equals(await ggufBytes(view)))
})
