import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { WebSocketGate } from '../../src/network/libp2p/web-socket-gate.ts'

/** A test's own worker as browsers run it. @param entry relative to this file */
export async function packForBrowsers(entry: string): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(import.meta.resolve(entry))],
    write: false,
    bundle: true,
    format: 'esm',
    platform: 'browser',
    target: 'es2024',
    logLevel: 'silent',
    conditions: ['onnxruntime-web-use-extern-wasm'],
  })
  return outputFiles[0]!.text
}

export interface PageServer {
  server: Server
  gate: WebSocketGate
  url: string
  port: number
}

/** Scripts by their path. */
export type PageScripts = ReadonlyMap<string, string>

/** What a page needs to run transports in its worker. */
export async function packPage(): Promise<PageScripts> {
  const [worker, direct] = await Promise.all([
    packForBrowsers('./page-worker.ts'),
    packForBrowsers('../../src/web/page/direct-connection.ts'),
  ])
  return new Map([
    ['/worker.js', worker],
    ['/direct-connection.js', direct],
  ])
}

const PAGE = `<link rel="icon" href="data:,"><script type="module">
import { openDirectConnection } from './direct-connection.js'
new Worker('worker.js', { type: 'module' }).onmessage = ({ data }) => openDirectConnection(data)
</script>`

/** Serves a page with one worker, and its WebSockets. */
export async function pageServer(scripts: PageScripts, port = 0): Promise<PageServer> {
  const server = createServer((request, response) => {
    const script = scripts.get(request.url ?? '')
    response.setHeader('content-type', script === undefined ? 'text/html' : 'text/javascript')
    response.end(script ?? PAGE)
  }).listen(port, '127.0.0.1')
  await once(server, 'listening')
  const { port: actual } = server.address() as AddressInfo
  const gate = new WebSocketGate([`/ip4/127.0.0.1/tcp/${actual}/ws`])
  server.on('upgrade', gate.upgrade)
  return { server, gate, url: `http://127.0.0.1:${actual}/`, port: actual }
}
