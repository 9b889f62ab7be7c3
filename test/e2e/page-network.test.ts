import type { PrivateKey } from '@libp2p/interface'
import test, { type ExecutionContext } from 'ava'
import type { Browser, Worker } from 'playwright-core'
import { temporaryIdentity } from '../../src/network/libp2p/identity.ts'
import { libp2pTransport } from '../../src/network/libp2p/transport.ts'
import type { Transport } from '../../src/network/transport.ts'
import { findChromium, launchChromium, watchedPage } from '../support/browser.ts'
import { inBrowser } from '../support/in-browser.ts'
import { hasOwnNetwork, inOwnNetwork } from '../support/own-network.ts'
import { type PageScripts, packPage, pageServer } from '../support/page-server.ts'
import type { PageScope } from '../support/page-worker.ts'
import { reservedPort } from '../support/reserved-port.ts'
import { until } from '../support/until.ts'

const chromium = findChromium()
const signal = new AbortController().signal
const BYTES = 1_000_000
const isolated = inOwnNetwork(import.meta.filename, inBrowser)

let browser: Browser
let scripts: PageScripts

test.before(async () => {
  if (chromium && hasOwnNetwork)
    [browser, scripts] = await Promise.all([launchChromium(chromium, { webrtc: true }), packPage()])
})
test.after.always(() => browser?.close())

/** A peer that serves the page, at the same port and with the same key when it starts again. */
async function servingPeer(
  t: ExecutionContext,
  { port = 0, privateKey }: { port?: number; privateKey?: PrivateKey } = {},
) {
  const { server, gate, url, port: actual } = await pageServer(scripts, port)
  const transport = await libp2pTransport({ listen: ['/ip4/127.0.0.1/tcp/0'], webSockets: gate, privateKey })
  await transport.start()
  const stop = async () => {
    await transport.stop()
    server.close()
    server.closeAllConnections()
  }
  t.teardown(stop)
  const address = transport.addresses().find(each => each.includes('/ws/'))!
  return { transport, url, port: actual, address, stop }
}

async function openPage(t: ExecutionContext, url: string): Promise<Worker> {
  const { page, close } = await watchedPage(browser, url)
  t.teardown(close)
  return page.workers()[0] ?? (await page.waitForEvent('worker'))
}

/** Starts the page's peer, which answers with as many bytes as it got. @returns its id and addresses once it can be reached */
function startIn(page: Worker, bootstrap: string): Promise<{ id: string; addresses: string[] }> {
  return page.evaluate(async bootstrap => {
    const { libp2pTransport, peers } = globalThis as unknown as PageScope
    const transport = await libp2pTransport({ listen: [], bootstrap: [bootstrap], relay: { client: true } })
    peers.own = transport
    await transport.handle('/bulk/1', async (channel, signal) => {
      for await (const chunk of channel.receiveBulk(1_000_000, signal)) await channel.sendBulk([chunk], signal)
    })
    await transport.start()
    while (transport.addresses().length === 0) await new Promise(resolve => setTimeout(resolve, 20))
    return { id: transport.id, addresses: transport.addresses() }
  }, bootstrap)
}

interface Exchanged {
  received: number
  ms: number
  /** Where the connection leads. */
  address: string
}

/** Sends bytes to a peer and counts what comes back. The same in a page and here. */
async function exchange({ from = 'own', to = '', addresses = [] as string[] }): Promise<Exchanged> {
  const transport = (globalThis as unknown as PageScope).peers[from]!
  const { signal } = new AbortController()
  await transport.learn(to, addresses)
  const channel = await transport.open(to, '/bulk/1', signal, 1_000_000)
  const begun = performance.now()
  void channel.sendBulk([new Uint8Array(1_000_000)], signal)
  let received = 0
  for await (const chunk of channel.receiveBulk(1_000_000, signal)) received += chunk.byteLength
  const ms = performance.now() - begun
  await channel.close()
  return { received, ms, address: channel.address }
}

async function answerBulk(transport: Transport): Promise<void> {
  await transport.handle('/bulk/1', async (channel, signal) => {
    for await (const chunk of channel.receiveBulk(BYTES, signal)) await channel.sendBulk([chunk], signal)
  })
}

isolated('two pages, the peer that serves them and one without WebSockets all reach each other', async t => {
  const { transport: serving, url, address } = await servingPeer(t)
  const plain = await libp2pTransport({
    listen: ['/ip4/127.0.0.1/tcp/0'],
    bootstrap: [serving.addresses()[0]!],
    relay: { client: true },
  })
  t.teardown(() => plain.stop())
  await Promise.all([answerBulk(serving), answerBulk(plain)])
  await plain.start()
  const pages = await Promise.all([openPage(t, url), openPage(t, url)])
  const visitors = await Promise.all(pages.map(page => startIn(page, address)))
  await until(async () => plain.addresses().some(each => each.includes('/p2p-circuit/')))
  const nodes = { serving, plain }
  Object.assign(globalThis, { peers: nodes })
  const all = [...visitors, ...Object.values(nodes).map(each => ({ id: each.id, addresses: each.addresses() }))]
  for (const [i, page] of pages.entries()) {
    const others = all.filter(({ id }) => id !== visitors[i]!.id)
    for (const { id, addresses } of others) t.is((await page.evaluate(exchange, { to: id, addresses })).received, BYTES)
  }
  for (const from of Object.keys(nodes)) {
    for (const { id, addresses } of visitors) t.is((await exchange({ from, to: id, addresses })).received, BYTES)
  }
})

isolated('a page comes back by itself when its peer starts again, and can be reached again', async t => {
  const privateKey = await temporaryIdentity()
  const first = await servingPeer(t, { privateKey, port: await reservedPort() })
  const page = await openPage(t, first.url)
  const { id } = await startIn(page, first.address)
  t.deepEqual(first.transport.connected(), [id])
  await first.stop()
  const second = await servingPeer(t, { privateKey, port: first.port })
  await until(async () => second.transport.connected().includes(id))
  const plain = await libp2pTransport({ listen: [] })
  t.teardown(() => plain.stop())
  await plain.start()
  const viaPeer = `${second.transport.addresses()[0]}/p2p-circuit/p2p/${id}`
  await until(async () => {
    const reached = await plain.dial(viaPeer, signal).catch(() => undefined)
    return reached === id
  })
  t.pass()
})

isolated('two pages go on directly, and then need no peer between them', async t => {
  const { url, address, stop } = await servingPeer(t)
  const pages = await Promise.all([openPage(t, url), openPage(t, url)])
  const [one, other] = await Promise.all(pages.map(page => startIn(page, address)))
  const ms = { relayed: [] as number[], direct: [] as number[] }
  while (ms.direct.length < 10) {
    const exchanged = await pages[0]!.evaluate(exchange, { to: other!.id, addresses: other!.addresses })
    t.is(exchanged.received, BYTES)
    ms[exchanged.address.includes('/webrtc/') ? 'direct' : 'relayed'].push(Math.round(exchanged.ms))
  }
  t.log('Milliseconds for 1 MB there and back:', ms)
  await stop()
  const back = await pages[1]!.evaluate(exchange, { to: one!.id, addresses: one!.addresses })
  t.is(back.received, BYTES)
})

isolated('a page and a peer without WebSockets go on directly', async t => {
  const { transport: serving, url, address, stop } = await servingPeer(t)
  const { id } = await startIn(await openPage(t, url), address)
  const plain = await libp2pTransport({ listen: [], neighbours: 0 })
  t.teardown(() => plain.stop())
  await plain.start()
  await plain.dial(`${serving.addresses()[0]}/p2p-circuit/p2p/${id}`, signal)
  await until(async () => plain.pathTo?.(id) === 'direct')
  await stop()
  Object.assign(globalThis, { peers: { plain } })
  t.is((await exchange({ from: 'plain', to: id })).received, BYTES)
})

isolated('offers that make no sense cost a page nothing', async t => {
  const { transport: serving, url, address } = await servingPeer(t)
  const page = await openPage(t, url)
  const { id, addresses } = await startIn(page, address)
  const stranger = await libp2pTransport({ listen: [], neighbours: 0, relay: { holePunching: false } })
  t.teardown(() => stranger.stop())
  await stranger.start()
  await stranger.dial(`${serving.addresses()[0]}/p2p-circuit/p2p/${id}`, signal)
  for (const offer of ['{}', '{"sdp":"v=0"}', '{"sdp":""}', ...Array<string>(20).fill('{"sdp":"v=1"}')]) {
    const channel = await stranger.open(id, '/murmuration/webrtc/2.0.0', signal)
    await t.throwsAsync(async () => {
      await channel.send(new TextEncoder().encode(offer), signal)
      await channel.receive(signal)
    })
  }
  Object.assign(globalThis, { peers: { stranger } })
  t.is((await exchange({ from: 'stranger', to: id, addresses })).received, BYTES)
})
