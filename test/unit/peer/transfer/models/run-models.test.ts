import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { silentTelemetry } from '../../../../../src/core/events/telemetry.ts'
import { memoryNetwork } from '../../../../../src/network/memory.ts'
import { openRunModels } from '../../../../../src/peer/transfer/models/run-models.ts'
import { runPaths } from '../../../../../src/run/checkpoint/run-directory.ts'
import { identifyTokenizer } from '../../../../../src/run/model/run-tokenizer.ts'
import { allowCopies } from '../../../../../src/run/model-files/allowed-copies.ts'
import { identifyModels } from '../../../../../src/run/model-files/identify-models.ts'
import { ModelCache } from '../../../../../src/run/model-files/model-cache.ts'
import { requireTokens } from '../../../../../src/run/model-files/require-tokens.ts'
import { parseCanonical } from '../../../../../src/run/specification/canonical.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'
import { canonicalSpecification, runId } from '../../../../../src/run/specification/run-id.ts'
import { ggufFile } from '../../../../support/gguf-file.ts'
import { llamaSettings, tinyGpt2, tinyLlama, tokens } from '../../../../support/tiny-gguf.ts'
import { tinyModelFolder } from '../../../../support/tiny-model-folder.ts'
import { processFolder } from '../../../../support/tiny-text.ts'
import { linkingCache } from '../../../../support/viewed-models.ts'

const folder = processFolder()
const signal = new AbortController().signal
const newFolder = () => mkdtempSync(join(folder, 'f-'))

/** A folder with two models, and a cache. */
function machine() {
  const here = newFolder()
  writeFileSync(join(here, 'teacher.gguf'), ggufFile(tinyLlama()))
  writeFileSync(join(here, 'other.gguf'), ggufFile(tinyGpt2()))
  return { here, cache: new ModelCache(newFolder()) }
}

const run = parseSpecification('teacher: teacher.gguf')

/** The run with all hashes. */
async function identified({ here, cache }: ReturnType<typeof machine>, specification = run) {
  return await identifyTokenizer(await identifyModels(specification, here, cache, signal), here)
}

test('a run is named by the content of its models, and has their tokens', async t => {
  const place = machine()
  t.like(run.data, { tokenizer: { kind: 'file', file: 'teacher.gguf' } })
  const specification = await identified(place)
  t.is(runId(parseCanonical(canonicalSpecification(specification))), runId(specification))
  const unnamed = canonicalSpecification(await identifyTokenizer(run, place.here))
  t.throws(() => parseCanonical(unnamed), { message: /the SHA-256 .* of its teacher is missing/ })
  writeFileSync(join(place.here, 'teacher.gguf'), ggufFile(tinyGpt2()))
  t.not(runId(await identified(place)), runId(specification))
  await t.throwsAsync(identified({ ...place, cache: new ModelCache(newFolder()) }, specification), {
    code: 'MODEL_MISMATCH',
  })
  rmSync(join(place.here, 'teacher.gguf'))
  t.deepEqual(await identified(place, specification), specification) // this machine keeps it
  await t.throwsAsync(identified(place), { code: 'MODEL_MISSING' })
})

test('a tokenizer with other tokens than the teacher is refused', async t => {
  const { here, cache } = machine()
  const check = async (tokenizer: string) => {
    const named = parseSpecification(`{teacher: teacher.gguf, data: {tokenizer: ${tokenizer}}}`)
    await requireTokens(await identified({ here, cache }, named), here, cache)
  }
  await check('{file: other.gguf}') // another model with the same tokens
  await t.throwsAsync(check('bytes'), {
    code: 'TOKENIZER_INVALID',
    message: new RegExp(`have the ${tokens.length} tokens of the \`teacher\` teacher.gguf, got 256 others`),
  })
})

/** Returns a function that opens a run's models at a new peer of one network. */
function peersOf(specification: typeof run) {
  const network = memoryNetwork()
  return async (id: string, cache: ModelCache, source: string | undefined, shares = false) => {
    const transport = network.transport(id)
    await transport.start()
    const candidates = () => (source ? [source] : [])
    if (source) await transport.learn(source, [`/memory/${source}`])
    const paths = runPaths(newFolder())
    if (shares) await allowCopies(paths, specification.teacher!.sha256)
    return await openRunModels(
      { transport, candidates, paths, telemetry: silentTelemetry, cache },
      specification,
      signal,
    )
  }
}

test('a joiner fetches the model from those that may pass it on, and opens it', async t => {
  const starter = machine()
  const open = peersOf(await identified(starter))
  const { teacher } = (await open('starter', starter.cache, undefined, true))!
  t.is(teacher!.vocabulary, tokens.length)
  t.like(teacher!.settings, { kind: 'llama', inner: llamaSettings.inner })

  const joined = await open('joiner', new ModelCache(newFolder()), 'starter')
  t.deepEqual(joined!.teacher!.memory, teacher!.memory)
  await t.notThrowsAsync(open('next', new ModelCache(newFolder()), 'joiner'))

  // It has the file from elsewhere: a specification that names it is no reason to give it away.
  await open('owner', starter.cache, undefined)
  await t.throwsAsync(open('thief', new ModelCache(newFolder()), 'owner'), { code: 'MODEL_MISSING' })
})

test("a joiner gets a plain file from a view of the founder's folder", async t => {
  const [cache, fetched] = [linkingCache(), linkingCache()]
  const named = parseSpecification(JSON.stringify({ teacher: await tinyModelFolder(t) }))
  const specification = await identifyModels(named, folder, cache, signal)
  const open = peersOf(specification)
  const own = await open('starter', cache, undefined, true)
  t.deepEqual((await open('joiner', fetched, 'starter'))!.teacher!.memory, own!.teacher!.memory)
  t.regex((await cache.find(specification.teacher!))!, /\.gguf-view$/)
  t.regex((await fetched.find(specification.teacher!))!, /\.gguf$/)
})

test('a run without models needs none', async t => {
  const paths = runPaths(newFolder())
  const transport = memoryNetwork().transport('alone')
  const components = { transport, candidates: () => [], paths, telemetry: silentTelemetry }
  t.is(await openRunModels(components, parseSpecification(''), signal), undefined)
})
