import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { createModel } from '../../../../src/compute/models/registry.ts'
import { sha256Of } from '../../../../src/core/bytes/sha256.ts'
import { privateCache } from '../../../../src/core/files/cache-directory.ts'
import { knownHash } from '../../../../src/core/files/remembered-hash.ts'
import { folderToGguf } from '../../../../src/pretrained/gguf/folder-to-gguf.ts'
import { viewFile } from '../../../../src/pretrained/gguf/gguf-view.ts'
import { cachedModelPath } from '../../../../src/run/model-files/cached-model-path.ts'
import { convertedFolder, modelHash } from '../../../../src/run/model-files/converted-folder.ts'
import { cacheModel } from '../../../../src/run/model-files/identify-models.ts'
import { ModelCache } from '../../../../src/run/model-files/model-cache.ts'
import { folderWith } from '../../../support/data-files.ts'
import { ggufFile } from '../../../support/gguf-file.ts'
import { filesIn, MockHub, REPOSITORY } from '../../../support/mock-hub.ts'
import { failing, replaceBuiltin } from '../../../support/replace-builtin.ts'
import { tinyLlama } from '../../../support/tiny-gguf.ts'
import { ggufBytes, linkingCache, savedFolder } from '../../../support/viewed-models.ts'

const { signal } = new AbortController()
/** Its weights exceed 1 MiB, from which hashes are remembered. */
const llama = createModel.settings.parse({ kind: 'llama', layers: 2, width: 256, heads: 4, inner: 256, context: 32 })
const { copyFile, statfs } = fs
const KINDS = ['folder', 'GGUF file'] as const
type Kind = (typeof KINDS)[number]

/** Saves a model on a file system without clones. */
async function setUp(t: ExecutionContext, kind: Kind) {
  process.env.XDG_CACHE_HOME = folderWith({})
  const disk = { isFull: false }
  replaceBuiltin(t, fs, {
    copyFile: (from, to, mode = 0) =>
      mode & fs.constants.COPYFILE_FICLONE_FORCE ? failing('copyfile', 'ENOTSUP')() : copyFile(from, to, mode),
    statfs: (async (path: string) => ({ ...(await statfs(path)), ...(disk.isFull && { bavail: 0 }) })) as typeof statfs,
  })
  const [folder, directory] = [await savedFolder(llama, 'bfloat16'), privateCache('models')]
  const cache = new ModelCache(directory, undefined, { leastViewed: 1 })
  const weights = join(folder, kind === 'folder' ? 'model.safetensors' : 'base.gguf')
  if (kind !== 'folder') await folderToGguf(folder, weights, signal)
  const said: string[] = []
  const init = { signal, onProgress: () => said.push('reading'), onWarning: (text: string) => said.push(text) }
  const named = { file: kind === 'folder' ? folder : weights, sha256: '', bytes: 0 }
  return { folder, directory, cache, disk, weights, said, init, named }
}

/** Gives the cache the links to a user's model that it may have stored earlier. */
async function setUpLinked(t: ExecutionContext, kind: Kind, link: 'link' | 'symlink') {
  const all = await setUp(t, kind)
  const { folder, directory, weights, named } = all
  const original = readFileSync(weights)
  const content =
    kind === 'folder'
      ? await convertedFolder(folder, linkingCache(directory), { signal })
      : await cacheModel(named, all.cache, { signal })
  const stored = (await all.cache.find(content))!
  const name = kind === 'folder' ? viewFile(stored, 1) : stored
  rmSync(name)
  await fs[link](weights, name)
  return { ...all, original, model: { ...named, ...content } }
}

const hashIn = async (cache: ModelCache, model: Parameters<typeof cachedModelPath>[0]): Promise<string> =>
  sha256Of(await ggufBytes(await cachedModelPath(model, cache)))

const LOST = {
  code: 'MODEL_MISSING',
  message: /^The model .* has been changed or removed .*: put the original back.*$/,
}
/** Windows allows most users no symbolic links. */
const LINKS = process.platform === 'win32' ? (['link'] as const) : (['link', 'symlink'] as const)

for (const kind of KINDS) {
  for (const hasClones of [false, true])
    test.serial(`a ${kind} is ${hasClones ? 'cloned' : 'copied'} once, and outlives its source`, async t => {
      const { folder, directory, weights, said, init, named, ...rest } = await setUp(t, kind)
      const cache = hasClones ? linkingCache(directory) : rest.cache
      const model = { ...named, ...(await cacheModel(named, cache, init)) }
      t.like(model, await cacheModel(named, cache, init))
      t.deepEqual(said, ['reading'])
      t.regex((await cache.find(model))!, hasClones ? /\.gguf-view$/ : /\.gguf$/)
      writeFileSync(weights, 'written in place, as cp does')
      t.is(await hashIn(cache, model), model.sha256)
      rmSync(folder, { recursive: true })
      t.like(model, await cacheModel(model, cache, init))
    })

  test.serial(`a ${kind} from the Hub stays linked, until a user's own files are the same model`, async t => {
    const { folder, cache, weights, init, named } = await setUp(t, kind)
    const env = (await MockHub.start(t, filesIn(folder))).machine()
    const remote = { ...named, file: `hf://${REPOSITORY}${kind === 'folder' ? '' : ':base.gguf'}` }
    const model = { ...remote, ...(await cacheModel(remote, cache, { ...init, env })) }
    t.is(await hashIn(cache, model), model.sha256)
    t.is((await cache.links(model)).length, 1)
    const hash = sha256Of(readFileSync(weights))
    const [blob] = await Array.fromAsync(fs.glob(join(env.HF_HOME, '**/blobs', hash)))
    t.is(await knownHash(blob!), hash, "the Hub's cache need not verify it again")
    t.like(model, await cacheModel(named, cache, init))
    t.deepEqual(await cache.links(model), [])
  })

  for (const link of LINKS)
    test.serial(`a stored ${link} to a ${kind} becomes a copy when it is used`, async t => {
      const { cache, weights, original, init, model } = await setUpLinked(t, kind, link)
      writeFileSync(weights, 'cut short')
      await t.throwsAsync(hashIn(cache, model), LOST)
      writeFileSync(weights, original)
      await (link === 'link' ? cachedModelPath(model, cache) : cacheModel(model, cache, init))
      t.is(statSync(weights).nlink, 1)
      writeFileSync(weights, 'written in place')
      t.is(await hashIn(cache, model), model.sha256)
    })

  test.serial(`a full disk refuses a new ${kind}, and leaves a stored link in use`, async t => {
    const { directory, cache, disk, said, init, named, model } = await setUpLinked(t, kind, 'link')
    disk.isFull = true
    t.like(model, await cacheModel(named, cache, init))
    t.regex(said.at(-1)!, /^Leave .* unchanged until the cache can copy it/)
    rmSync(directory, { recursive: true })
    await t.throwsAsync(cacheModel(named, cache, init), { code: 'STORAGE_FAILED', message: /XDG_CACHE_HOME/ })
  })
}

test.serial('comparing a folder with a base does not copy it', async t => {
  const { folder, directory, cache, init, named } = await setUp(t, 'folder')
  const sha256 = await modelHash(folder, signal)
  t.deepEqual(readdirSync(directory), ['conversions'])
  t.like(await cacheModel(named, cache, init), { sha256 })
  t.true(existsSync(join(directory, `${sha256}.gguf`)))
})

test.serial('a model that changes while it is copied is refused', async t => {
  const { cache, weights, named } = await setUp(t, 'GGUF file')
  const onProgress = (): void => writeFileSync(weights, 'the beginning of another')
  await t.throwsAsync(cacheModel(named, cache, { signal, onProgress }), { message: /changed while it was being read/ })
})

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
