import { fork } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { documentSource } from '../../../../../src/compute/data/documents/document-source.ts'
import { findTextFiles } from '../../../../../src/compute/data/text-input.ts'
import type { Tokenizer } from '../../../../../src/compute/data/tokenizers/tokenizer.ts'
import { type TokenCacheInit, tokenisedCorpus } from '../../../../../src/compute/data/tokens/token-cache.ts'
import type { TokenisedCorpus } from '../../../../../src/compute/data/tokens/token-sequence.ts'
import type { Tokenising } from '../../../../../src/compute/data/tokens/tokenise.ts'
import { tryLock } from '../../../../../src/core/files/file-lock.ts'
import { tinyText } from '../../../../support/tiny-text.ts'

/** Half a byte a token; counts how often it is asked. */
function countingTokenizer(): Tokenizer & { calls: number } {
  const tokenizer = {
    calls: 0,
    id: 'nibbles',
    vocabulary: 16,
    encode(text: string) {
      tokenizer.calls++
      return Int32Array.from([...Buffer.from(text)].flatMap(byte => [byte >> 4, byte & 15]))
    },
    bytesOf: () => new Uint8Array(0),
    decode: () => '',
    decoder: () => ({ push: () => '', end: () => '' }),
    byteLength: () => 0,
    json: () => ({}),
  }
  return tokenizer
}

interface Place {
  texts: string
  cache: string
  open(tokenizer: Tokenizer, init?: Partial<TokenCacheInit>): Promise<TokenisedCorpus>
  cached(suffix: string): string[]
}

function place(t: ExecutionContext): Place {
  const folder = mkdtempSync(join(tmpdir(), 'murmur-cache-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const cache = join(folder, 'cache', 'tokens')
  const texts = join(folder, 'texts')
  writeFileSync(join(folder, 'texts'), tinyText(300_000))
  return {
    texts,
    cache,
    async open(tokenizer, init = {}) {
      const { files } = await findTextFiles({ paths: [texts], directory: '/' }, {})
      const file = await tokenisedCorpus(documentSource(files, tokenizer, { begins: [], ends: [] }, {}), {
        directory: cache,
        ...init,
      })
      t.teardown(() => file.close())
      return file
    },
    cached: suffix => (existsSync(cache) ? readdirSync(cache).filter(name => name.endsWith(suffix)) : []),
  }
}

function tokensOf(file: TokenisedCorpus): Int32Array {
  const tokens = new Int32Array(file.length)
  file.read(0, tokens)
  return tokens
}

test('text is tokenised once, and progress reaches the total', async t => {
  const { open, texts, cached } = place(t)
  const tokenizer = countingTokenizer()
  const seen: Tokenising[] = []
  const tokens = tokensOf(await open(tokenizer, { onProgress: progress => seen.push(progress) }))
  t.deepEqual(tokens, countingTokenizer().encode(readFileSync(texts, 'utf8')))
  t.deepEqual(seen.at(-1), { done: seen.at(-1)!.total, total: readFileSync(texts).length })
  t.true(seen.every(({ done }, i) => i === 0 || done > seen[i - 1]!.done))
  const { calls } = tokenizer
  t.deepEqual(tokensOf(await open(tokenizer)), tokens)
  t.is(tokenizer.calls, calls)
  t.is(cached('.tokens').length, 1)
  t.is(cached('').length, 1)
})

test('of several concurrent callers, one tokenises the text', async t => {
  const { open, cached } = place(t)
  const tokenizer = countingTokenizer()
  const [first, ...others] = await Promise.all([1, 2, 3].map(() => open(tokenizer)))
  const { calls } = tokenizer
  t.true(calls < 10)
  for (const other of others) t.deepEqual(tokensOf(other), tokensOf(first!))
  t.deepEqual(cached('').length, 1)
})

test('an interrupted process leaves no files', async t => {
  const { open, cached } = place(t)
  const controller = new AbortController()
  const onProgress = () => controller.abort(new Error('enough'))
  await t.throwsAsync(open(countingTokenizer(), { signal: controller.signal, onProgress }), { message: 'enough' })
  t.deepEqual(cached(''), [])
  await t.throwsAsync(open(countingTokenizer(), { signal: controller.signal }), { message: 'enough' })
})

test('a failing tokenizer leaves no files', async t => {
  const { open, cached } = place(t)
  const broken = {
    ...countingTokenizer(),
    encode: () => {
      throw new Error('no token')
    },
  }
  await t.throwsAsync(open(broken), { message: 'no token' })
  t.deepEqual(cached(''), [])
})

test('a truncated file is created again', async t => {
  const { open, cache, cached } = place(t)
  const tokens = tokensOf(await open(countingTokenizer()))
  truncateSync(join(cache, cached('.tokens')[0]!), 1000)
  t.deepEqual(tokensOf(await open(countingTokenizer())), tokens)
})

test('changed text is tokenised again, and the old file is removed', async t => {
  const { open, texts, cached } = place(t)
  const old = await open(countingTokenizer())
  const [name] = cached('.tokens')
  writeFileSync(texts, 'something else')
  t.is((await open(countingTokenizer())).length, 28)
  t.deepEqual(cached('.tokens').length, 1)
  t.notDeepEqual(cached('.tokens'), [name])
  const before = new Int32Array(4)
  old.read(0, before) // who has it open goes on reading
  utimesSync(texts, 1, 1)
  const tokenizer = countingTokenizer()
  await open(tokenizer)
  t.is(tokenizer.calls, 1)
  const other = { ...countingTokenizer(), id: 'other' }
  await open(other)
  t.is(cached('.tokens').length, 2)
})

test('tokens that nobody has opened for a week are removed', async t => {
  const { open, texts, cache, cached } = place(t)
  const other = (id: string) => ({ ...countingTokenizer(), id })
  for (const id of ['used', 'unused']) await open(other(id))
  for (const name of cached('.tokens')) utimesSync(join(cache, name), 1, 1)
  await open(other('used'))
  const used = cached('.tokens').filter(name => statSync(join(cache, name)).mtimeMs > 1000)
  writeFileSync(texts, 'something else')
  await open(other('new'))
  t.is(cached('.tokens').length, 2)
  t.true(cached('.tokens').includes(used[0]!))
})

test('the lock of a dead process is replaced, and its incomplete file is removed', async t => {
  const { open, cache, cached } = place(t)
  await open(countingTokenizer())
  const [name] = cached('.tokens')
  rmSync(join(cache, name!))
  const child = fork('-e', { execArgv: [], stdio: 'ignore' })
  await once(child, 'exit')
  writeFileSync(join(cache, `${name}.lock`), JSON.stringify({ pid: child.pid, began: '', token: 't' }))
  writeFileSync(join(cache, `${name}.x.partial`), 'half')
  utimesSync(join(cache, `${name}.x.partial`), 1, 1)
  await open(countingTokenizer())
  t.deepEqual(cached(''), [name])
})

test('tokens that were overwritten with valid ones are made again', async t => {
  const { open, cache, cached } = place(t)
  const tokens = tokensOf(await open(countingTokenizer()))
  const path = join(cache, cached('.tokens')[0]!)
  writeFileSync(path, readFileSync(path).fill(0, 0, 100))
  t.deepEqual(tokensOf(await open(countingTokenizer())).slice(0, 50), tokens.slice(0, 50))
})

test('who waits for another process says for which', async t => {
  const { open, cache, cached } = place(t)
  const tokens = tokensOf(await open(countingTokenizer()))
  const [name] = cached('.tokens')
  rmSync(join(cache, name!))
  const lock = (await tryLock(join(cache, `${name}.lock`)))!
  const named = Promise.withResolvers<number>()
  const onProgress = (progress: Tokenising) => progress.process && named.resolve(progress.process)
  const waiting = open(countingTokenizer(), { onProgress })
  t.is(await named.promise, process.pid)
  await lock.release()
  t.deepEqual(tokensOf(await waiting), tokens)
})

test('the error for a cache that cannot be created is one line', async t => {
  const { open, texts } = place(t)
  await t.throwsAsync(open(countingTokenizer(), { directory: join(texts, 'under-a-file') }), {
    code: 'STORAGE_FAILED',
    message: /cache folder \(set XDG_CACHE_HOME to choose another\) .*under-a-file/,
  })
})
