import type { Browser } from 'playwright-core'
import type { PageMessage, PeerMessage, Progress, RunDescription } from '../../src/web/api/page-protocol.ts'
import { whatTravels } from '../../src/web/peer/what-travels.ts'
import { type PageOptions, type WatchedPage, watchedPage } from './browser.ts'
import type { ScriptedPeer } from './scripted-peer.ts'

/** The page that opens from a link, before a scripted peer. */
export interface JoinStage extends WatchedPage {
  /** What the peer tells the page. */
  say(...messages: readonly PeerMessage[]): Promise<void>
  /** The newest message of that type that the page has told the peer; waits until there are `count`, by default one. */
  heard<T extends PageMessage['type']>(type: T, count?: number): Promise<Extract<PageMessage, { type: T }>>
}

export async function joinStage(browser: Browser, url: string, options?: PageOptions): Promise<JoinStage> {
  const watched = await watchedPage(browser, url, options)
  let worker = watched.page.workers()[0] ?? (await watched.page.waitForEvent('worker'))
  // A reload starts another worker.
  watched.page.on('worker', next => {
    worker = next
  })
  return {
    ...watched,
    async say(...messages) {
      await worker.evaluate(messages => {
        for (const message of messages) (globalThis as unknown as ScriptedPeer).postMessage(message)
      }, messages)
    },
    async heard(type, count = 1) {
      for (;;) {
        const all = await worker.evaluate(() => (globalThis as unknown as ScriptedPeer).heard)
        const found = all.filter(message => message.type === type)
        if (found.length >= count) return found.at(-1) as never
        await watched.page.waitForTimeout(20)
      }
    },
  }
}

export const someRun: RunDescription = {
  id: '0123456789abcdef0123456789abcdef',
  name: 'tiny-shakespeare',
  host: 'anna',
  model: { kind: 'gpt', parameters: 834_304 },
  text: true,
  modelBytes: 3_400_000,
  textBytes: 3_000_000,
  memoryBytes: 175_000_000,
  microBatches: 1,
  travels: whatTravels(),
}

export const someProgress: Progress = {
  tally: {
    steps: 128,
    tokens: 262_144,
    othersTokens: 1_160_000,
    exchanges: 41,
    trafficBytes: 24_300_000,
    trainingBytes: 20_000_000,
    trainingMs: 300_000,
  },
  loss: 2.412,
  swarmLoss: 2.386,
  validation: { first: 3.1, last: 2.45 },
  peers: 5,
  tokensPerSecond: 1240,
}
