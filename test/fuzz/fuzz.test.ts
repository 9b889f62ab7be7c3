import { globSync, readFileSync } from 'node:fs'
import test from 'ava'
import { processFolder } from '../support/tiny-text.ts'
import { fuzz } from './fuzz.ts'

/** A fortieth of what `npm run fuzz -- --messages 1000000` sends, and always the same but for the masks of secure sums and the timing of files. */
const MESSAGES = 25_000

/**
 * Protocols that open connections of their own, which no network within a process has: TLS for large transfers, and WebRTC between pages
 * (`test/e2e/page-network.test.ts` sends a page offers that make no sense). `detour` and `instance` need two real connections to one peer.
 * `relay` and `tunnel` carry a libp2p connection, and `member-relay.test.ts` sends them nonsense.
 */
const ONLY_LIBP2P = ['lane', 'webrtc', 'detour', 'instance', 'relay', 'tunnel']

test('changed messages over all protocols harm no peer, and nobody believes them', async t => {
  const corpora = await fuzz({ messages: MESSAGES, seed: 'ci', folder: processFolder() })
  const spoken = [...corpora.values()].flatMap(({ conversations }) => [...conversations.keys()])
  for (const name of protocolsInSource()) {
    const isKnown = spoken.some(protocol => protocol.startsWith(`/murmuration/${name}/`))
    t.true(isKnown || ONLY_LIBP2P.includes(name), `no scene has the protocol ${name}: add one to scenes.ts`)
  }
})

/** Names of all protocols, however many scenes speak them. */
function protocolsInSource(): string[] {
  const sources = globSync('src/**/*.ts').map(path => readFileSync(path, 'utf8'))
  return [
    ...new Set(
      sources.flatMap(source => [...source.matchAll(/['`]\/murmuration\/([a-z-]+)\//g)].map(([, name]) => name!)),
    ),
  ]
}
