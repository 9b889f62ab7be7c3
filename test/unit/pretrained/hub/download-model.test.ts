import {
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import fs from 'node:fs/promises'
import { get, type ServerResponse } from 'node:http'
import { homedir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { type Clock, systemClock } from '../../../../src/core/time/clock.ts'
import { downloadModel } from '../../../../src/pretrained/hub/download-model.ts'
import { parseHubName } from '../../../../src/pretrained/hub/hub-name.ts'
import { HubRepository } from '../../../../src/pretrained/hub/hub-repository.ts'
import { hubSettings } from '../../../../src/pretrained/hub/hub-settings.ts'
import type { FetchInit } from '../../../../src/pretrained/model-progress.ts'
import { folderWith } from '../../../support/data-files.ts'
import { ggufFile } from '../../../support/gguf-file.ts'
import { type Files, filesIn, listen, MockHub, REPOSITORY } from '../../../support/mock-hub.ts'
import { failing, replaceBuiltin } from '../../../support/replace-builtin.ts'
import { tinyGpt2, tinyLlama } from '../../../support/tiny-gguf.ts'
import { tinyModelFolder } from '../../../support/tiny-model-folder.ts'

const WEIGHTS = 'model.safetensors'
const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))
/** Pauses and deadlines pass at once. */
const hurried: Clock = { ...systemClock, sleep: (_, signal) => systemClock.sleep(1, signal) }
/** No deadline passes, however busy the machine is. */
const patient: Clock = { ...systemClock, sleep: (ms, signal) => systemClock.sleep(ms < 1000 ? ms : 1e9, signal) }

async function setUp(t: ExecutionContext) {
  const files = filesIn(await tinyModelFolder(t))
  const hub = await MockHub.start(t, files)
  const env = hub.machine()
  const download = async (suffix = '', init: Partial<FetchInit> = {}, clock = patient) => {
    const own = { signal: new AbortController().signal, ...init, env: { ...env, ...init.env } }
    return (await downloadModel(parseHubName(REPOSITORY + suffix)!, own, clock)).path
  }
  const isWhole = (folder: string) => readFileSync(join(folder, WEIGHTS)).equals(files[WEIGHTS]!)
  return { files, hub, env, download, isWhole }
}

test('every file that changes tokens or template is downloaded', async t => {
  const { files, hub, download } = await setUp(t)
  const further = {
    'added_tokens.json': json({}),
    'chat_template.json': json({}),
    'processor_config.json': json({}),
    'additional_chat_templates/default.jinja': Buffer.from('chat'),
  }
  hub.publish({ ...files, ...further })
  const folder = await download()
  for (const [name, content] of Object.entries(further)) t.deepEqual(readFileSync(join(folder, name)), content)
})

test('only the needed files are downloaded, and only once', async t => {
  const { files, hub, env, download, isWhole } = await setUp(t)
  const commit = hub.publish({ 'pytorch_model.bin': json(0), 'onnx/config.json': json(0), 'a.gguf': json(0), ...files })
  const folder = await download()
  t.is(folder, join(env.HF_HUB_CACHE, 'models--acme--tiny-chat/snapshots', commit))
  t.deepEqual(Object.keys(filesIn(folder)), Object.keys(files))
  t.is(await download(), folder)
  hub.publish({ ...files, 'README.md': json('new') })
  t.not(await download(), folder)
  t.is(hub.downloads.length, 1)
  truncateSync(join(folder, WEIGHTS), 10)
  t.true(isWhole(await download()))
})

test('a damaged file of the right size is named without the Hub, and restored with it', async t => {
  const { files, download, isWhole } = await setUp(t)
  const warnings: string[] = []
  const onWarning = (message: string) => void warnings.push(message)
  writeFileSync(join(await download(), WEIGHTS), Buffer.from(files[WEIGHTS]!).fill(0, 5000))
  await download('', { env: { HF_HUB_OFFLINE: '1' }, onWarning })
  t.true(isWhole(await download('', { onWarning })))
  t.regex(warnings.join('\n'), /^.*model.safetensors is damaged or was edited.*\n.*downloading it again$/)
})

test("a file in huggingface_hub's shared store is checked against its own hash, and restored outside that store", async t => {
  const { files, download, isWhole } = await setUp(t)
  const warnings: string[] = []
  const offline = { env: { HF_HUB_OFFLINE: '1' }, onWarning: (message: string) => void warnings.push(message) }
  const blob = realpathSync(join(await download(), WEIGHTS))
  const shared = join(blob, '../../../blobs/5c', '5c'.repeat(32))
  mkdirSync(dirname(shared), { recursive: true })
  renameSync(blob, shared)
  symlinkSync(shared, blob)
  t.true(isWhole(await download('', offline)))
  t.deepEqual(warnings, [])
  const damaged = Buffer.from(files[WEIGHTS]!).fill(0, 5000)
  writeFileSync(shared, damaged)
  await download('', offline)
  t.regex(warnings.join(), /model.safetensors is damaged/)
  t.true(isWhole(await download()))
  t.true(damaged.equals(readFileSync(shared)))
})

test.serial('the cache needs no links', async t => {
  const { hub, download, isWhole } = await setUp(t)
  replaceBuiltin(t, fs, { link: failing('link', 'EPERM'), symlink: failing('symlink', 'EPERM') })
  t.true((await Promise.all([download(), download()])).every(isWhole))
  t.is(hub.downloads.length, 1)
})

test('revisions and sharded weights', async t => {
  const { files, hub, download } = await setUp(t)
  const { [WEIGHTS]: _, ...small } = files
  const index = json({ weight_map: { a: '1.safetensors', b: '2.safetensors' } })
  const sharded = { ...small, [`${WEIGHTS}.index.json`]: index, '1.safetensors': json(1), '2.safetensors': json(2) }
  const commit = hub.publish({ ...sharded, 'consolidated.safetensors': json(3) }, 'refs/pr/1')
  const folder = await download('@refs/pr/1')
  t.deepEqual(filesIn(folder), sharded)
  const offline = { env: { HF_HUB_OFFLINE: '1' } }
  t.is(await download(`@${commit}`, offline), folder)
  t.is(await download('@refs/pr/1', offline), folder)
  rmSync(realpathSync(join(folder, '2.safetensors')))
  await t.throwsAsync(download('@refs/pr/1', offline), { code: 'MODEL_MISSING' })
})

test('a cached model needs no Hub', async t => {
  const { hub, download } = await setUp(t)
  const broken = { HF_ENDPOINT: await listen(t, request => request.destroy()) }
  const portal = { HF_ENDPOINT: await listen(t, (_, response) => response.end('<html>Please log in')) }
  const silent = { HF_ENDPOINT: await listen(t, () => {}) }
  await t.throwsAsync(download('', { env: { HF_HUB_OFFLINE: 'true' } }), { message: /HF_HUB_OFFLINE forbids/ })
  t.is(hub.requests.length, 0)
  await t.throwsAsync(download('', { env: broken }), { code: 'DOWNLOAD_FAILED' })
  await t.throwsAsync(download('', { env: portal }), { message: /not from the Hub's API/ })
  await t.throwsAsync(download('', { env: { ...silent, HF_HUB_DOWNLOAD_TIMEOUT: '0.01' } }), { message: /no data for/ })
  const folder = await download()
  const warnings: string[] = []
  const onWarning = (message: string) => void warnings.push(message)
  t.is(await download('', { env: broken, onWarning }), folder)
  t.is(await download('', { env: silent, onWarning }, hurried), folder)
  t.is(warnings.length, 2)
  rmSync(join(folder, 'tokenizer_config.json'))
  await download('', { env: { HF_HUB_OFFLINE: '1' }, onWarning })
  t.regex(warnings.at(-1)!, /chat template may be missing/)
})

for (const ignoresRanges of [false, true]) {
  test(`an interrupted download resumes from a server that ${ignoresRanges ? 'ignores' : 'honours'} ranges`, async t => {
    const { hub, download, isWhole } = await setUp(t)
    hub.ignoresRanges = ignoresRanges
    hub.faults = [(response, body) => response.write(body.subarray(0, 1000))]
    const stop = new AbortController()
    const reason = new Error('interrupted')
    const onProgress: FetchInit['onProgress'] = ({ task, bytes }) => {
      if (task.endsWith(WEIGHTS) && bytes?.done === 1000) stop.abort(reason)
    }
    await t.throwsAsync(download('', { signal: stop.signal, onProgress }), { is: reason })
    t.true(isWhole(await download()))
    t.deepEqual(
      hub.downloads.map(({ headers }) => headers.range?.split('-')[0]),
      [undefined, 'bytes=1000'],
    )
  })
}

test('broken connections and server errors are retried, but not for ever', async t => {
  const { hub, download, isWhole } = await setUp(t)
  const busy = (response: ServerResponse) => response.writeHead(503).end()
  hub.faults = Array(6).fill(busy)
  await t.throwsAsync(download('', {}, hurried), { code: 'DOWNLOAD_FAILED', message: /HTTP 503/ })
  hub.faults = [busy, (response, body) => response.write(body.subarray(0, 1000), () => response.destroy())]
  t.true(isWhole(await download('', {}, hurried)))
})

/** Serves a repository whose list names one GGUF file, after failing that list in each given way. */
async function listingHub(t: ExecutionContext, size: number, faults: ((response: ServerResponse) => void)[]) {
  const HF_ENDPOINT = await listen(t, ({ url }, response) => {
    if (!url!.includes('/tree/')) return response.end(json({ sha: 'a'.repeat(40) }))
    const fault = faults.shift()
    return fault ? fault(response) : response.end(json([{ type: 'file', path: 'a.gguf', size, oid: 'b'.repeat(40) }]))
  })
  return { HF_ENDPOINT, HF_HOME: folderWith({}) }
}

test('the list of files is asked for again after what huggingface_hub retries', async t => {
  const waits: number[] = []
  const clock = { ...systemClock, sleep: async (ms: number) => void waits.push(ms) }
  const list = async (...faults: ((response: ServerResponse) => void)[]) => {
    const settings = { ...(await hubSettings(await listingHub(t, 1, faults))), clock }
    return (await new HubRepository(settings, parseHubName(REPOSITORY)!).list(new AbortController().signal)).files
  }
  const status =
    (code: number, headers = {}) =>
    (response: ServerResponse) =>
      response.writeHead(code, headers).end()
  t.is((await list(status(503, { 'retry-after': '30' }))).length, 1)
  t.deepEqual(waits, [30_000])
  t.is((await list(...[408, 500, 502, 503, 504].map(code => status(code)))).length, 1)
  const cut = (response: ServerResponse) => response.write('[', () => response.destroy())
  t.is((await list(response => response.destroy(), cut)).length, 1)
  await t.throwsAsync(list(...Array(6).fill(status(503))), { message: /HTTP 503/ })
  await t.throwsAsync(list(status(400)), { message: /HTTP 400/ })
})

test('a file beyond the limit of plain HTTP is refused with that limit', async t => {
  const init = { signal: new AbortController().signal, env: await listingHub(t, 51e9, []) }
  await t.throwsAsync(downloadModel(parseHubName(REPOSITORY)!, init, hurried), {
    code: 'DOWNLOAD_FAILED',
    message: /a\.gguf .* has 51 GB.*at most 50 GB.*hf download/,
  })
})

test('damaged bytes never enter the cache', async t => {
  const { hub, download, isWhole } = await setUp(t)
  const damage = (response: ServerResponse, body: Uint8Array) => response.end(body.with(-1, ~body.at(-1)!))
  hub.faults = [damage, damage, damage]
  await t.throwsAsync(download(), { code: 'DOWNLOAD_FAILED', message: /model.safetensors does not match its checksum/ })
  t.true(isWhole(await download()))
})

test('a gated model needs a token, which no other origin sees', async t => {
  const { hub, env, download, isWhole } = await setUp(t)
  hub.token = 'hf_right'
  hub.publish({ 'a.gguf': ggufFile(tinyLlama()) }, 'gguf')
  for (const suffix of ['', '@gguf'])
    await t.throwsAsync(download(suffix), { code: 'MODEL_GATED', message: /request access at .* set HF_TOKEN$/ })
  mkdirSync(env.HF_HOME, { recursive: true })
  writeFileSync(join(env.HF_HOME, 'token'), '\ufeffhf_right\r\n')
  await t.throwsAsync(download('', { env: { HF_TOKEN: 'hf_wrong' } }), { message: /check that your token/ })
  t.true(isWhole(await download()))
  t.deepEqual(
    hub.downloads.map(({ headers }) => headers.authorization),
    [undefined],
  )
})

test('an unknown or unsupported model is refused before its weights are fetched', async t => {
  const { files, hub, download } = await setUp(t)
  await t.throwsAsync(download('s'), { code: 'MODEL_MISSING', message: /no model acme\/tiny-chats on this machine or/ })
  await t.throwsAsync(download('@v9'), { code: 'MODEL_MISSING', message: /no branch, tag or commit v9/ })
  const config = (changes: object) => ({
    ...files,
    'config.json': json({ ...JSON.parse(String(files['config.json'])), ...changes }),
  })
  const without = (name: string) => Object.fromEntries(Object.entries(files).filter(([path]) => path !== name))
  const cases: [Files, RegExp][] = [
    [config({ architectures: ['BertModel'] }), /^The model acme\/tiny-chat cannot be used: .*BertModel/],
    [config({ rope_scaling: { rope_type: 'llama3' } }), /rope_scaling/],
    [
      config({ architectures: ['GPT2LMHeadModel'], model_type: 'gpt2', scale_attn_by_inverse_layer_idx: true }),
      /scale_attn_by/,
    ],
    [config({ mlp_bias: true }), /mlp_bias true, expected false/],
    [config({ quantization_config: { quant_method: 'awq' } }), /quantized for another library/],
    [{ ...without(WEIGHTS), 'pytorch_model.bin': json(0) }, /expected model.safetensors .*pytorch_model.bin/],
    [without('tokenizer.json'), /no tokenizer.json/],
    [{ ...files, 'tokenizer.json': json({}) }, /tokenizer/],
    [{ 'adapter_config.json': json({}), 'adapter_model.safetensors': json(0) }, /PEFT adapter/],
    [{ 'a-00001-of-00002.gguf': json(0) }, /a-00002-of-00002.gguf is missing/],
    [{ '../outside.gguf': ggufFile(tinyLlama()) }, /found no files/],
  ]
  for (const [published, message] of cases) {
    hub.publish(published)
    await t.throwsAsync(download(), { name: 'MurmurError', message })
  }
  t.is(hub.downloads.length, 0)
})

test('a GGUF file is chosen by name or quantization, and judged by its header', async t => {
  const { hub, download } = await setUp(t)
  const llama = tinyLlama()
  const mamba = ggufFile({ ...llama, metadata: { ...llama.metadata, 'general.architecture': 'mamba' } })
  const others = { 'tiny-BF16.gguf': ggufFile(tinyGpt2()), 'mamba.gguf': Buffer.concat([mamba, Buffer.alloc(5 << 20)]) }
  hub.publish({ 'a b/tiny-F16.gguf': ggufFile(llama), ...others })
  await t.throwsAsync(download(), { code: 'USAGE', message: /it has a b\/tiny-F16.gguf, tiny-BF16.gguf, mamba.gguf/ })
  await t.throwsAsync(download(':Q8_0'), { code: 'MODEL_MISSING', message: /no GGUF file Q8_0/ })
  await t.throwsAsync(download(':mamba.gguf'), { code: 'CHECKPOINT_INVALID', message: /found mamba/ })
  t.deepEqual(
    hub.downloads.map(({ headers }) => headers.range),
    [`bytes=0-${(4 << 20) - 1}`],
  )
  const path = await download(':f16')
  t.true(readFileSync(path).equals(ggufFile(llama)))
  t.is(await download(':a b/tiny-F16.gguf', { env: { HF_HUB_OFFLINE: '1' } }), path)
  hub.publish({ 'only.gguf': ggufFile(llama) })
  t.is(basename(await download()), 'only.gguf')
})

test('requests go through the proxy of the environment', async t => {
  const { hub, download } = await setUp(t)
  let forwarded = 0
  const proxy = await listen(t, (request, response) => {
    forwarded++
    get(request.url!, answer => answer.pipe(response.writeHead(answer.statusCode!, answer.headers)))
  })
  await download('', { env: { HTTP_PROXY: proxy, no_proxy: '' } })
  t.is(forwarded, hub.requests.length + hub.downloads.length)
})

test('the variables have the precedence of huggingface_hub', async t => {
  const settings = (env: NodeJS.ProcessEnv) => hubSettings({ HF_TOKEN: 'hf_a', ...env })
  t.like(await settings({}), { cache: join(homedir(), '.cache/huggingface/hub'), offline: false })
  t.like(await settings({ XDG_CACHE_HOME: '/x' }), { cache: '/x/huggingface/hub' })
  t.like(await settings({ XDG_CACHE_HOME: '/x', HF_HOME: '~/h' }), { cache: join(homedir(), 'h/hub') })
  t.like(await settings({ HF_HOME: '/h', HF_HUB_CACHE: '/c' }), { cache: '/c' })
  t.is((await settings({ HF_ENDPOINT: 'https://example.org/hf' })).endpoint.href, 'https://example.org/hf/')
  await t.throwsAsync(settings({ HF_ENDPOINT: 'example.org' }), { code: 'USAGE' })
  await t.throwsAsync(settings({ HF_TOKEN: 'hf_a\nhf_b' }), { code: 'USAGE' })
})
