import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import {
  identifyTokenizer,
  storedTokenizer,
  storeTokenizer,
  type TokenizerSource,
} from '../../../../src/run/model/run-tokenizer.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { runId } from '../../../../src/run/specification/run-id.ts'
import { tinyTokenizerJson } from '../../../support/tiny-tokenizer.ts'

const content = Buffer.from(JSON.stringify(tinyTokenizerJson()))
const sha256 = createHash('sha256').update(content).digest('hex')

function folder(t: ExecutionContext): string {
  const path = mkdtempSync(join(tmpdir(), 'murmur-run-tokenizer-'))
  t.teardown(() => rmSync(path, { recursive: true }))
  return path
}

const named = (hash = '') => parseSpecification(`data: {tokenizer: {file: tokens.json${hash && `, sha256: ${hash}`}}}`)

test('a run is named by the content of its tokenizer, not by when it was read', async t => {
  const directory = folder(t)
  writeFileSync(join(directory, 'tokens.json'), content)
  const specification = await identifyTokenizer(named(), directory)
  t.is(runId(specification), runId(named(sha256)))
  t.not(runId(specification), runId(named('a'.repeat(64))))
  t.deepEqual(await identifyTokenizer(specification, '/nowhere'), specification)
  const bytes = parseSpecification('')
  t.is(await identifyTokenizer(bytes, directory), bytes)
})

test('a run is not started with a file that is missing or no tokenizer', async t => {
  const directory = folder(t)
  await t.throwsAsync(identifyTokenizer(named(), directory), { code: 'TOKENIZER_INVALID', message: /no such file/ })
  writeFileSync(join(directory, 'tokens.json'), '{}')
  await t.throwsAsync(identifyTokenizer(named(), directory), { code: 'TOKENIZER_INVALID', message: /Hugging Face/ })
})

test('the run directory gets the named file, or the one that a peer sends', async t => {
  const directory = folder(t)
  const fetched: string[] = []
  const keep = async (run: string, source: TokenizerSource) => {
    const paths = runPaths(join(directory, run))
    const kept = await storeTokenizer(paths, named(sha256), source)
    t.deepEqual(readFileSync(paths.tokenizer), content)
    t.deepEqual(Buffer.from(kept!.content), content)
    t.like(kept!.config, { kind: 'file', file: paths.tokenizer, sha256 })
  }
  const swarm = (run: string) => ({
    async fetch() {
      fetched.push(run)
      return content
    },
  })
  for (const run of ['a', 'b', 'c']) mkdirSync(join(directory, run))
  writeFileSync(join(directory, 'tokens.json'), content)
  await keep('a', { directory })
  await keep('b', swarm('b'))
  await keep('b', swarm('b')) // it is there now
  t.deepEqual(fetched, ['b'])
  writeFileSync(join(directory, 'tokens.json'), 'another')
  const paths = runPaths(join(directory, 'c'))
  const wrong = { fetch: async () => Buffer.from('forged') }
  await t.throwsAsync(storeTokenizer(paths, named(sha256), wrong), {
    code: 'TOKENIZER_INVALID',
    message: /a peer sent it with SHA-256/,
  })
  await t.throwsAsync(storeTokenizer(paths, named(sha256), { directory }), { message: /differs from the run's/ })
  t.false(existsSync(paths.tokenizer))
  t.is(await storeTokenizer(paths, parseSpecification(''), { directory }), undefined)
})

test('an untrusted specification cannot have a file of this machine copied, with its hash or without', async t => {
  const directory = folder(t)
  const secret = Buffer.from('-----BEGIN OPENSSH PRIVATE KEY-----')
  writeFileSync(join(directory, 'tokens.json'), secret)
  mkdirSync(join(directory, 'run'))
  const paths = runPaths(join(directory, 'run'))
  const refused = async (hash: string, message: RegExp, fetch?: () => Promise<Uint8Array>) => {
    const keeping = storeTokenizer(paths, named(hash), fetch ? { fetch } : { directory })
    await t.throwsAsync(keeping, { code: 'TOKENIZER_INVALID', message })
  }
  const secretHash = createHash('sha256').update(secret).digest('hex')
  await refused('', /differs from the run's/)
  await refused('', /a peer sent it with SHA-256/, async () => content)
  await refused(secretHash, /expected a Hugging Face tokenizer\.json/)
  rmSync(join(directory, 'tokens.json'))
  await refused(secretHash, /expected a Hugging Face tokenizer\.json/, async () => secret)
  t.false(existsSync(paths.tokenizer))
  writeFileSync(paths.tokenizer, secret)
  await refused(secretHash, /expected a Hugging Face tokenizer\.json/)
  await refused('', /no such file/)
  t.deepEqual(await storedTokenizer(paths, { kind: 'file', file: 'tokens.json', sha256: '' }), {
    kind: 'file',
    file: 'tokens.json',
    sha256: '',
  })
})

test('a checkpoint’s tokenizer is the copy in its run directory, as long as that is the right one', async t => {
  const paths = runPaths(folder(t))
  const config = { kind: 'file', file: 'tokens.json', sha256 } as const
  t.is(await storedTokenizer(paths, config), config)
  writeFileSync(paths.tokenizer, 'another')
  t.is(await storedTokenizer(paths, config), config)
  writeFileSync(paths.tokenizer, content)
  t.deepEqual(await storedTokenizer(paths, config), { ...config, file: paths.tokenizer })
  const bytes = { kind: 'bytes' } as const
  t.is(await storedTokenizer(paths, bytes), bytes)
})
