import { mkdtemp, readFile, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import type { Browser } from 'playwright-core'
import type { GeneratedToken } from '../../src/compute/generate/token-generator.ts'
import { hashFile } from '../../src/core/files/hash-file.ts'
import { planGguf } from '../../src/pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../src/pretrained/gguf/write-gguf.ts'
import type { AnswerChunk } from '../../src/web/api/answer-protocol.ts'
import { PackedFile } from '../../src/web/server/packed-file.ts'
import { PageServer, type PageServerInit } from '../../src/web/server/page-server.ts'
import { findChromium, launchChromium, watchedPage } from '../support/browser.ts'
import { inBrowser } from '../support/in-browser.ts'
import { layoutFaults, SCREENS } from '../support/layout.ts'
import { packedWith } from '../support/page-bundle.ts'
import { reservedPort } from '../support/reserved-port.ts'
import { tinyLanguageModel } from '../support/served-model.ts'
import { written } from '../support/writing-worker.ts'

/** A model that writes in a page, in a real browser. */

const executable = findChromium()

let folder: string
let path: string
let browser: Browser
let server: PageServer
let url: string
/** Beside the page's own files, which the others load. */
const packed = packedWith('writing-worker')
test.before(async () => {
  if (executable === undefined) return
  folder = await mkdtemp(join(tmpdir(), 'murmur-page-'))
  path = join(folder, 'tiny.gguf')
  await writeGguf(path, await planGguf(await tinyLanguageModel(), 'int8'), new AbortController().signal)
  const port = await serve(await reservedPort(), packed)
  url = `http://127.0.0.1:${port}/chat`
  browser = await launchChromium(executable)
})
test.after.always(async () => {
  await browser?.close()
  await server?.stop()
  if (folder) await rm(folder, { recursive: true })
})

async function serve(port: number, packed: PageServerInit['packed']): Promise<number> {
  server = new PageServer({ port, packed })
  const own = await server.start()
  server.admit({ invitation: { peer: '12D3KooWSynthetic', name: 'ada' } }, own)
  const file = { path, bytes: (await stat(path)).size, sha256: await hashFile(path) }
  server.offer(async () => ({ name: 'tiny', files: [file] }))
  return own
}

async function openPage(t: ExecutionContext) {
  const opened = await watchedPage(browser, url)
  t.teardown(opened.close)
  await opened.page.getByText('a context of 128 tokens').waitFor()
  return opened
}

inBrowser('a model gives the same probabilities in a page as in Node, to 1 in 100,000', async t => {
  const { page } = await openPage(t)
  const inPage = (await page.evaluate(`(async () => {
    const { files } = await (await fetch('/model.json')).json()
    const worker = new Worker('/writing-worker.js', { type: 'module' })
    worker.postMessage(await (await fetch('/model?sha256=' + files[0].sha256)).blob())
    return await new Promise(resolve => worker.onmessage = ({ data }) => resolve(data))
  })()`)) as GeneratedToken[]
  const inNode = await written(new Blob([await readFile(path)]))
  t.deepEqual(
    inPage.map(({ token }) => token),
    inNode.map(({ token }) => token),
  )
  const all = (tokens: GeneratedToken[]) => tokens.flatMap(({ alternatives }) => alternatives)
  const differences = all(inPage).map(({ logProbability }, i) => logProbability - all(inNode)[i]!.logProbability)
  t.true(differences.length >= 8 && Math.max(...differences.map(Math.abs)) < 1e-5, `${differences}`)
})

inBrowser('the model stops writing when it is told to', async t => {
  const { page } = await openPage(t)
  const pieces = (await page.evaluate(`(async () => {
    const worker = new Worker('/chat-answer.js', { type: 'module' })
    worker.postMessage({})
    await new Promise(resolve => worker.onmessage = ({ data }) => data.type === 'opened' && resolve())
    const ask = () => {
      const { port1, port2 } = new MessageChannel()
      const question = { prompt: 'Hello', max_tokens: 100 }
      worker.postMessage({ path: '/v1/completions', question, port: port2 }, [port2])
      return port1
    }
    const pieces = []
    const stopped = ask()
    stopped.onmessage = ({ data }) => pieces.push(data)
    stopped.postMessage('stop') // it waits there before the first token is computed
    const next = ask()
    await new Promise(resolve => next.onmessage = ({ data }) => data === null && resolve())
    return pieces
  })()`)) as AnswerChunk[]
  t.true(pieces.length < 10, `${pieces.length} pieces`)
  t.false(pieces.includes(null))
})

inBrowser('the chat on the device is one centred column, and says where its model runs', async t => {
  const { page } = await openPage(t)
  for (const size of Object.values(SCREENS)) {
    await page.setViewportSize(size)
    const faults = await layoutFaults(page, {
      main: { centred: true, width: [370, 760], below: '.top' },
      '#where': { text: [14], centred: true, inSight: true, below: '#model' },
      '.bottom': { centred: true, width: [370, 760], below: 'main' },
      '#text': { text: [14], inSight: true },
    })
    t.deepEqual(faults, [])
  }
})

inBrowser('a browser that has lost its cookie before it has the model is asked for the key', async t => {
  const { page, close } = await watchedPage(browser, 'about:blank', { serviceWorkers: 'block' })
  t.teardown(close)
  const json = { error: { code: 'TOKEN_NEEDED', message: 'Expected a token' } }
  await page.context().route(/\.json$/, route => route.fulfill({ status: 401, json }))
  await page.goto(url)
  t.regex((await page.getByRole('alert').textContent())!, /no longer has the key/)
})

inBrowser('a page chats without a network', async t => {
  const { page, faults } = await openPage(t)
  const answers = page.locator('.turn .figures', { hasText: 'token' })
  const ask = async (text: string) => {
    await page.getByLabel('Your text').fill(text)
    await page.getByRole('button', { name: 'Send' }).click()
  }
  await ask('Hello')
  await answers.first().waitFor()
  await page.context().setOffline(true)
  await ask('Are you still there?')
  await answers.nth(1).waitFor()
  t.deepEqual(faults, [])
})

inBrowser('the page opens without its server, and has the newest files that there were', async t => {
  const { page } = await openPage(t)
  const kept = (path: string) =>
    page.evaluate(`(async () => {
      await navigator.serviceWorker.ready
      return await (await (await caches.open('murmur-chat')).match('${path}'))?.text()
    })()`) as Promise<string | undefined>
  t.truthy(await kept('/chat-answer.js'))

  await server.stop()
  await page.goto(url)
  await page.getByText('Offline: the computer that serves this page does not answer').waitFor()
  await page.getByLabel('Your text').fill('Are you there?')
  await page.getByRole('button', { name: 'Send' }).click()
  await page.locator('.turn .figures', { hasText: 'token' }).waitFor()
  await t.throwsAsync(page.evaluate(`fetch('/invitation.json')`), { message: /Failed to fetch/ })

  const files = new Map(await packed)
  const read = async () =>
    Buffer.concat([(await files.get('/chat-answer.js')!.read('identity')).bytes, Buffer.from('//new')])
  const newer = new PackedFile({ type: 'text/javascript', encoding: 'identity', read })
  await serve(Number(new URL(url).port), Promise.resolve(new Map([...files, ['/chat-answer.js', newer]])))
  await page.reload()
  await page.getByText('a context of').waitFor({ state: 'attached' })
  t.is(await page.locator('#notice').textContent(), '')
  t.is(await page.evaluate(`fetch('/chat-answer.js').then(async answer => (await answer.text()).slice(-5))`), '//new')
  while (!(await kept('/chat-answer.js'))!.endsWith('//new')) await page.waitForTimeout(50)
  t.pass()
})

inBrowser('the browser keeps the model: it is not loaded again', async t => {
  const { page, faults } = await openPage(t)
  await rm(path)
  await page.reload()
  await page.getByText('a context of 128 tokens').waitFor()
  t.deepEqual(faults, [])
})
