// Tier: alone, because it counts the exchanges that succeed.
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import type { Browser, Page } from 'playwright-core'
import { findChromium, launchChromium, signalPages } from '../support/browser.ts'
import { inBrowser } from '../support/in-browser.ts'
import { type MurmurProcess, spawnMurmur } from '../support/murmur-process.ts'
import { inOwnNetwork } from '../support/own-network.ts'
import { reservedPort } from '../support/reserved-port.ts'
import { runFolder } from '../support/run-folder.ts'

/**
 * A swarm of Node processes and of pages in real browsers, each with a peer of its own. Alone on its machine: how many exchanges succeed says nothing
 * where other tests take the processor.
 */

const executable = findChromium()
const isolated = inOwnNetwork(import.meta.filename, inBrowser)

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns']

/** Exchanges that the Node peers count before the test ends, at least. */
const EXCHANGES = 300

/** Exchanges that may break off. Most do with the page that sleeps or the one that is killed, so a longer run does not add to them. */
const BROKEN = 10

/** Share of the offers that may be refused besides. A busy peer refuses them by design, so their number grows with the run. */
const REFUSED = 0.02

/** Opens the link and presses the button. */
async function openPage(t: ExecutionContext, url: string, backend: 'cpu' | 'webgpu'): Promise<Browser> {
  const browser = await launchChromium(executable!, { webgpu: backend === 'webgpu' })
  t.teardown(() => browser.close())
  const page = await browser.newPage()
  page.setDefaultTimeout(0) // a busy machine is slow, not broken; ava ends what hangs
  const opened = Date.now()
  await page.goto(url)
  // An imitated GPU is never offered.
  await page.evaluate(`for (const option of document.querySelector('#backend').options) option.disabled = false`)
  await page.locator('#backend').selectOption(backend, { force: true })
  await page.getByRole('button', { name: 'Start training' }).click()
  await page.getByRole('heading', { name: /^Training/ }).waitFor()
  t.log(`${backend}: trains ${((Date.now() - opened) / 1000).toFixed(1)} s after opening the page`)
  return browser
}

const isOk =
  (partner: string, after = 0) =>
  (event: { partner: string; outcome: string; time: number }) =>
    event.partner === partner && event.outcome === 'ok' && event.time > after

/** The peer of a page that has just joined. */
async function newestPeer(node: MurmurProcess, known: readonly string[]): Promise<string> {
  const { peer } = await node.event('membership', ({ change, peer }) => change === 'joined' && !known.includes(peer))
  return peer
}

/** Causes a fault, and waits until a node has given up the peer. On a slow machine it may have lost it once before. */
async function lostBy(node: MurmurProcess, peer: string, fault: () => Promise<void>): Promise<void> {
  await fault()
  const latest = () => node.all('membership').findLast(event => event.peer === peer)
  await node.event('membership', () => latest()?.change !== 'joined')
}

/** The first peer of a tiny run, which serves the page. */
async function startRun(t: ExecutionContext, changes: object) {
  const model = { layers: 1, width: 16, heads: 2, context: 16 }
  const { folder, yaml, text } = await runFolder(t, { model, ...changes })
  const node = spawnMurmur(t, [
    ...['start', yaml, '--web', '127.0.0.1:0', '--share-text', ...NETWORK],
    ...['--directory', join(folder, 'a')],
  ])
  const { peer, invitations } = await node.listening()
  const { url } = (await node.object(({ type }) => type === 'page')) as { url: string }
  return { node, peer, invitation: invitations[0]!, url, folder, text }
}

isolated('a page that trains with WebGPU averages with a Node peer', async t => {
  // An exchange waits for two steps. On an imitated GPU and a slow machine each takes 20 s, in which the page may send nothing.
  const patient = { averaging: { every: 5, timeout: 300 }, heartbeat: { interval: 1, timeout: 300 } }
  const { node, peer, url } = await startRun(t, patient)
  await openPage(t, url, 'webgpu')
  const page = await newestPeer(node, [peer])
  await node.event('exchange', isOk(page))
  t.like(await node.event('status', ({ peer }) => peer === page), { backend: 'webgpu' })
})

isolated('a page takes and publishes sparse updates', async t => {
  const { node, peer, url } = await startRun(t, {
    averaging: { algorithm: 'sparse' },
    heartbeat: { interval: 1, timeout: 60 },
  })
  await openPage(t, url, 'cpu')
  const page = await newestPeer(node, [peer])
  for (const role of ['initiator', 'responder']) {
    const { bytesSent, bytesReceived } = await node.event('exchange', event => isOk(page)(event) && event.role === role)
    t.is(bytesSent > bytesReceived, role === 'initiator')
  }
})

isolated('two Node peers and two pages train together; one page sleeps and returns, one is killed', async t => {
  const first = await startRun(t, { heartbeat: { interval: 1, timeout: 10 } })
  const { node: a, peer: idA, invitation, url, folder, text } = first
  const b = spawnMurmur(t, ['join', invitation, '--data', text, ...NETWORK, '--directory', join(folder, 'b')])
  const { peer: idB } = await b.listening()

  const sleeping = await openPage(t, url, 'cpu')
  const sleeper = await newestPeer(a, [idA, idB])
  await a.event('exchange', isOk(sleeper))
  const dying = await openPage(t, url, 'cpu')
  const victim = await newestPeer(a, [idA, idB, sleeper])
  await b.event('exchange', isOk(victim))

  await lostBy(a, sleeper, () => signalPages(sleeping, 'SIGSTOP'))
  await lostBy(b, victim, () => signalPages(dying, 'SIGKILL'))
  await signalPages(sleeping, 'SIGCONT')
  await a.event('exchange', isOk(sleeper, Date.now()))

  const names = new Map([
    ...[[idA, 'a Node peer'] as const, [idB, 'a Node peer'] as const],
    ...[[sleeper, 'the page that sleeps'] as const, [victim, 'the page that is killed'] as const],
  ])
  const exchanges = () => [a, b].flatMap(node => node.all('exchange'))
  await a.event('exchange', () => exchanges().length >= EXCHANGES)
  const all = exchanges()
  const failed = all.filter(({ outcome }) => outcome !== 'ok')
  t.log(`${all.length - failed.length} of ${all.length} exchanges succeeded`)
  for (const { role, partner, outcome, ms } of failed) {
    t.log(`${outcome} after ${Math.round(ms)} ms, ${role} with ${names.get(partner)}`)
  }
  t.true(failed.filter(({ outcome }) => outcome !== 'busy').length <= BROKEN)
  t.true(failed.length <= BROKEN + REFUSED * all.length)
})

isolated('a page pauses when its only peer stops, and ends a new run of equal settings with its model', async t => {
  const { folder, yaml } = await runFolder(t, {
    model: { layers: 1, width: 16, heads: 2, context: 16 },
    heartbeat: { interval: 1, timeout: 60 },
  })
  const web = ['--web', `127.0.0.1:${await reservedPort()}`, '--share-text', '--wait-for', '2', '--threads', '1']
  const start = async (name: string) => {
    const node = spawnMurmur(t, ['start', yaml, ...web, ...NETWORK, '--directory', join(folder, name)])
    return { node, url: (await node.object(({ type }) => type === 'page')).url as string }
  }
  const first = await start('a')
  const [page] = (await openPage(t, first.url, 'cpu')).contexts()[0]!.pages() as [Page]
  await first.node.event('exchange', ({ outcome }) => outcome === 'ok')
  first.node.kill('SIGINT')
  await page.getByText('No other device is here.').waitFor()
  await page.getByText('Training is paused.').waitFor()

  const second = await start('b')
  await page.reload()
  await page.getByRole('button', { name: 'Start training' }).waitFor()
  t.regex((await page.locator('#status').textContent())!, /^Invited by/, 'the steps for the first run do not count')
  await page.getByRole('button', { name: 'Start training' }).click()
  await second.node.event('exchange', ({ outcome }) => outcome === 'ok')
  await spawnMurmur(t, ['stop', join(folder, 'b')]).ended
  await page.locator('#result').waitFor()
  t.regex((await page.locator('#status').textContent())!, /^The run is complete/)
  await page.locator('#sample-text').waitFor()
  const prompt = 'A prompt that is longer than the context'
  await page.getByLabel('The beginning of a text').fill(prompt)
  await page.keyboard.press('Enter')
  const sample = await page.locator('#sample-text', { hasText: prompt }).textContent()
  t.true(sample!.length > prompt.length)
})
