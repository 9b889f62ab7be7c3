import { join } from 'node:path'
import test from 'ava'
import type { Browser, Page } from 'playwright-core'
import type { SwarmState } from '../../src/dashboard/api/state.ts'
import { findChromium, launchChromium, watchedPage } from '../support/browser.ts'
import { inBrowser } from '../support/in-browser.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { until } from '../support/until.ts'

/** Real peers, the real server, a real browser. */

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']
const executable = findChromium()

let browser: Browser
test.before(async () => {
  if (executable !== undefined) browser = await launchChromium(executable)
})
test.after.always(async () => {
  await browser?.close()
})

/** What the page says of every peer, in the order of their names; how long ago a peer was lost is left out. */
async function rows(page: Page): Promise<string[]> {
  const texts = await page
    .locator('#peers tbody tr')
    .evaluateAll(all => all.map(row => [...row.children].map(cell => cell.textContent).join(' ')))
  return texts.map(text => text.replace(/lost .+ ago/, 'lost'))
}

inBrowser('a swarm followed live, and its records replayed', async t => {
  const { folder, yaml, text } = await runFolder(t, { heartbeat: { interval: 0.2, timeout: 2.5 } })
  const a = spawnMurmur(t, ['start', yaml, ...NETWORK, '--dashboard', '0', '--directory', join(folder, 'a')])
  const { url } = await a.object(({ type }) => type === 'dashboard')
  const live = await watchedPage(browser, url as string)
  t.teardown(live.close)
  await live.page.locator('#sky[data-peers="1"]').waitFor()

  const [invitation] = (await a.listening()).invitations
  const b = spawnMurmur(t, ['join', invitation!, '--data', text, ...NETWORK, '--directory', join(folder, 'b')])
  const { peer: idB } = await b.listening()
  await live.page.locator('#sky[data-peers="2"][data-connections="1"]').waitFor()
  await live.page.locator(`#peers tr[data-peer="${idB}"][data-presence="live"]`).waitFor()
  await live.page.locator('#sky[data-pulses]:not([data-pulses="0"])').waitFor()
  await live.page.locator(`#peers tr[data-peer="${idB}"] button`).click()
  await live.page.locator('#detail button[data-partner]').click()
  t.regex((await live.page.locator('#detail h2').textContent())!, /↔/)
  // On a busy machine a round trip takes seconds.
  await live.page.locator('#detail dt:text-is("Round trip") + dd', { hasText: /\d m?s$/ }).waitFor()

  b.kill('SIGKILL')
  await b.ended
  await live.page.locator(`#peers tr[data-peer="${idB}"][data-presence="lost"]`).waitFor()
  t.deepEqual(live.faults, [])

  a.kill('SIGINT')
  await a.ended
  const records = spawnMurmur(t, ['dashboard', folder, '--port', '0'])
  const { url: replayUrl } = await records.object(({ type }) => type === 'dashboard')
  // On a busy machine `a` may have given `b` up before it was killed. The records then show the loss only after a silence.
  let to = 0
  await until(async () => {
    const { time, peers } = (await fetch(`${replayUrl}api/state`).then(response => response.json())) as SwarmState
    to = Math.ceil(time)
    return peers.some(({ presence }) => presence === 'lost')
  })
  const sought = await watchedPage(browser, `${replayUrl}#at=${to}`)
  t.teardown(sought.close)
  await sought.page.locator('#peers tr[data-presence="lost"]').waitFor()
  await sought.page.locator('#peers tr[data-presence="left"]').waitFor()

  const played = await watchedPage(browser, `${replayUrl}#at=${to - 6_000}`)
  t.teardown(played.close)
  await played.page.locator('#peers tr').nth(1).waitFor()
  await played.page.selectOption('#speed', '8')
  await played.page.click('#play')
  await played.page.locator('#peers tr[data-presence="left"]').waitFor()
  await played.page.locator('#peers tr[data-presence="lost"]').waitFor()
  t.deepEqual(await rows(played.page), await rows(sought.page))
  t.deepEqual([...sought.faults, ...played.faults], [])
})
