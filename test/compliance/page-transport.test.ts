import { pathToFileURL } from 'node:url'
import test, { registerCompletionHandler } from 'ava'
import { libp2pTransport } from '../../src/network/libp2p/transport.ts'
import type { Transport } from '../../src/network/transport.ts'
import { fileWith } from '../support/data-files.ts'
import { packForBrowsers, pageServer } from '../support/page-server.ts'
import type { PageScope } from '../support/page-worker.ts'
import { transportSuite } from './transport.ts'

registerCompletionHandler(() => process.exit()) // a page's worker does not end by itself

// What browsers run, within Node: it has all that a page's transport needs.
// From a file, because every stack trace would repeat the megabytes of a data URL.
await import(pathToFileURL(fileWith('page.mjs', await packForBrowsers('./page-worker.ts'))).href)
const page = globalThis as unknown as PageScope

/** A peer that pages alone reach. */
async function servingPeer(): Promise<Transport> {
  const { server, gate } = await pageServer(new Map())
  const transport = await libp2pTransport({ listen: [], neighbours: 0, webSockets: gate })
  const stop = transport.stop.bind(transport)
  transport.stop = async () => {
    await stop()
    server.close()
  }
  return transport
}

transportSuite(test, 'a page', () => ({
  async make(name) {
    if (name === 'near' || name === 'a') return await page.libp2pTransport({ listen: [], neighbours: 0 })
    if (name === 'c') return await libp2pTransport({ listen: ['/ip4/127.0.0.1/tcp/0'], neighbours: 0 })
    return await servingPeer()
  },
  nowhere: () => '/ip4/127.0.0.1/tcp/1/ws/p2p/12D3KooWDMBkWTkUtTLtWU5pCJdUH4vbQtvnv9UJNkGBQrTtKmCv',
}))
