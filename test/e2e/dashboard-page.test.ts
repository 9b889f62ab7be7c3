import test, { type ExecutionContext } from 'ava'
import type { Browser, Page } from 'playwright-core'
import { Dashboard } from '../../src/dashboard/server/dashboard.ts'
import { findChromium, launchChromium, type WatchedPage, watchedPage } from '../support/browser.ts'
import { inBrowser } from '../support/in-browser.ts'
import { watchedSwarm } from '../support/large-swarm.ts'
import { imageRun, pipelineRun } from '../support/recorded-runs.ts'
import { slowClick } from '../support/slow-click.ts'
import { type StandInDashboard, standInDashboard } from '../support/stand-in-dashboard.ts'
import { type SyntheticSwarmInit, syntheticSwarm } from '../support/synthetic-swarm.ts'
import { until } from '../support/until.ts'

/** The page in a real browser, before a made-up swarm that does what a test needs of it. */

const START = Date.UTC(2026, 0, 1, 12)
const executable = findChromium()

let browser: Browser
test.before(async () => {
  if (executable !== undefined) browser = await launchChromium(executable)
})
test.after.always(async () => {
  await browser?.close()
})

interface Stage extends WatchedPage {
  readonly server: StandInDashboard
  /** Moves the swarm's time on, milliseconds after its start. */
  setTime(ms: number): void
}

async function stage(
  t: { teardown(fn: () => Promise<void>): void },
  init: Partial<SyntheticSwarmInit> = {},
  { hash = '', at = 60_000, ...options }: Parameters<Browser['newContext']>[0] & { hash?: string; at?: number } = {},
): Promise<Stage> {
  let end = START + at
  const mode = init.mode ?? 'live'
  const swarm = syntheticSwarm({ peers: 4, from: START, reach: 3, exchangesPerSecond: 10, ...init, mode })
  const server = await standInDashboard({ swarm, mode, end: () => end, everyMs: 50 })
  const watched = await watchedPage(browser, server.url + hash, options)
  t.teardown(async () => {
    await watched.close()
    await server.close()
  })
  return {
    ...watched,
    server,
    setTime(ms) {
      end = START + ms
    },
  }
}

const sky = (page: Page) => page.locator('#sky')
const row = (page: Page, name: string) =>
  page.locator('#peers tbody tr', { has: page.getByText(name, { exact: true }) })

/** A paused page polls its server, and says that it is disconnected from a poll that a busy machine let time out until the next. */
const untilStatus = (page: Page, text: string) => page.locator('#connection').getByText(text, { exact: true }).waitFor()

inBrowser('the graph and the table show the peers that exist, with no error and no request to others', async t => {
  const { page, faults } = await stage(t)
  await page.locator('#sky[data-peers="4"]').waitFor()
  t.is(await sky(page).getAttribute('data-connections'), '6')
  await row(page, 'peer-4').waitFor()
  t.deepEqual(await page.locator('#peers tbody th button').allTextContents(), ['peer-1', 'peer-2', 'peer-3', 'peer-4'])
  t.regex((await page.locator('#graph-summary').textContent())!, /^4 live peers; 6 connections/)
  await page.locator('#curves .uplot').first().waitFor()
  const told = async () => [
    await page.locator('[data-figure="loss"]').textContent(),
    (await page.locator('#curves .plot small').first().textContent())!.match(/mean ([\d.]+)/)?.[1],
  ]
  t.is(new Set(await told()).size, 1, 'a curve says the same of now as the row of figures')
  t.deepEqual(faults, [])
})

inBrowser('a peer that answers questions has a link to its chat', async t => {
  const { page } = await stage(t, { chat: 'http://localhost:8788/' })
  const link = page.getByRole('link', { name: 'Chat with the model' })
  await link.waitFor()
  t.is(await link.getAttribute('href'), 'http://127.0.0.1:8788/')
})

inBrowser('an exchange is a pulse on its edge; without motion it still shows', async t => {
  for (const reducedMotion of ['no-preference', 'reduce'] as const) {
    const { page, setTime } = await stage(t, {}, { reducedMotion })
    await page.locator('#sky[data-peers="4"]').waitFor()
    t.is(await sky(page).getAttribute('data-pulses-shown'), null, 'nothing was exchanged yet')
    setTime(61_000)
    await page.locator('#sky[data-pulses-shown]').waitFor()
    t.is(await sky(page).getAttribute('data-pulses-shown'), '10', 'one for each exchange of that second')
    await page.locator('#sky[data-pulses="0"]').waitFor()
  }
})

const peerRow = (page: Page, status: string, name: string) =>
  page.locator(`#peers tr[data-status="${status}"]`, { hasText: name })

inBrowser('a lost peer stays in sight until its loss is acknowledged, and returns by itself', async t => {
  const { page, setTime } = await stage(t, { lostAt: { 1: START + 70_000 }, backAt: { 1: START + 90_000 } })
  const headline = page.locator('#verdict .headline')
  await headline.getByText('Healthy', { exact: true }).waitFor()
  setTime(71_000)
  await headline.getByText(/^peer-2 lost at \d\d:\d\d$/).waitFor()
  await page.locator('#announcements', { hasText: 'peer-2 was lost' }).waitFor({ state: 'attached' })
  await peerRow(page, 'lost', 'peer-2').getByText('lost 1 s ago').waitFor()
  t.is(await sky(page).getAttribute('data-peers'), '4', 'the graph shows it as lost')
  await headline.click()
  await page.locator('#detail h2', { hasText: 'peer-2' }).waitFor()
  t.is(await page.title(), 'peer-2 lost · synthetic swarm', 'a background tab shows it too')

  await page.getByRole('button', { name: 'Acknowledge' }).first().click()
  await headline.getByText('No new problems', { exact: true }).waitFor()
  await page.locator('#sky[data-peers="3"]').waitFor()
  t.is(await page.title(), 'synthetic swarm · Murmuration')
  await page.reload()
  await headline.getByText('No new problems', { exact: true }).waitFor()
  await page.locator('#verdict').getByRole('button', { name: 'Undo' }).click()
  await headline.getByText(/^peer-2 lost/).waitFor()

  setTime(91_000)
  await headline.getByText('Healthy', { exact: true }).waitFor()
  await peerRow(page, 'live', 'peer-2').waitFor()
  await page.click('#tab-alerts')
  await page.locator('#alerts li.over', { hasText: /Peer lost.*\d\d:\d\d to \d\d:\d\d \(20 s\)/ }).waitFor()
})

/** Everything that the page says of the moment it shows. */
async function said(page: Page): Promise<unknown> {
  return {
    figures: await page.locator('.vitals dd').allTextContents(),
    rows: await page.locator('#peers tbody tr').allTextContents(),
    summary: await page.locator('#graph-summary').textContent(),
    clock: await page.locator('#clock').textContent(),
  }
}

inBrowser('replay reaches the same state as live, and so does a link to the moment', async t => {
  const init = { lostAt: { 1: START + 20_000 }, leftAt: { 2: START + 25_000 } }
  const live = await stage(t, init, { at: 5_000 })
  await live.page.locator('#peers tr[data-presence="live"]', { hasText: 'peer-3' }).waitFor()
  live.setTime(30_000)
  await live.page.locator('#peers tr[data-presence="left"]', { hasText: 'peer-3' }).waitFor()
  await peerRow(live.page, 'lost', 'lost 10 s ago').waitFor()
  const followed = await said(live.page)

  const replay = await stage(t, { ...init, mode: 'replay' }, { at: 30_000, hash: `#at=${START + 5_000}` })
  await replay.page.locator('#peers tr[data-presence="live"]', { hasText: 'peer-3' }).waitFor()
  await untilStatus(replay.page, 'Replay, paused')
  await replay.page.selectOption('#speed', '8')
  await replay.page.click('#play')
  await replay.page.locator('#peers tr[data-presence="left"]', { hasText: 'peer-3' }).waitFor()
  await replay.page.locator('#play[aria-label="Play"]').waitFor()
  await peerRow(replay.page, 'lost', 'lost 10 s ago').waitFor()
  t.deepEqual(await said(replay.page), followed)

  const link = await stage(t, { ...init, mode: 'replay' }, { at: 40_000, hash: `#at=${START + 30_000}` })
  await link.page.locator('#peers tr[data-presence="left"]', { hasText: 'peer-3' }).waitFor()
  t.deepEqual(await said(link.page), followed)
  t.deepEqual([...live.faults, ...replay.faults, ...link.faults], [])
})

inBrowser('a run that is over opens at its end, and plays from its beginning', async t => {
  const { page } = await stage(t, { mode: 'replay' }, { at: 180_000 })
  await page.locator('#sky[data-peers="4"]').waitFor()
  await untilStatus(page, 'Replay, the end')
  t.is(await page.locator('#speed').inputValue(), '4', 'in 30 to 60 seconds')
  await page.locator('#elapsed', { hasText: '3:00 of 3:00' }).waitFor()
  await page.locator('#play[aria-label="Play"]').waitFor()
  t.is(new URL(page.url()).hash, '', 'the address stands for the end, also of a run that is resumed')
  await page.selectOption('#speed', '1') // at 4 its first minute might pass unseen
  await page.click('#play')
  await page.locator('#elapsed', { hasText: /^0:\d\d of 3:00$/ }).waitFor()
})

inBrowser('by keyboard alone: from peer to peer, select, close, sort, travel in time; the link keeps up', async t => {
  const { page } = await stage(t, { mode: 'replay' }, { hash: `#at=${START + 60_000}` })
  await row(page, 'peer-4').waitFor()
  await sky(page).focus()
  await page.keyboard.press('ArrowRight')
  const first = await page.locator('#hover-card h2').textContent()
  t.regex((await page.locator('#graph-focus').textContent())!, new RegExp(`^${first}, State training`))
  for (const key of ['ArrowLeft', 'ArrowUp', 'ArrowRight', 'ArrowDown']) await page.keyboard.press(key)
  await page.keyboard.press('Enter')
  const chosen = await page.locator('#detail h2', { hasText: /\S/ }).textContent()
  t.is(await page.locator('#peers tr[aria-selected="true"] button').textContent(), chosen)
  await page.waitForURL(url => url.hash.includes('peer='))
  await page.keyboard.press('Escape')
  await page.locator('#detail').waitFor({ state: 'hidden' })

  await page.locator('#peers th[data-key="loss"] button').focus()
  await page.keyboard.press('Enter')
  t.is(await page.locator('#peers th[data-key="loss"]').getAttribute('aria-sort'), 'descending')
  const losses = (await page.locator('#peers tbody tr td:nth-of-type(3)').allTextContents()).map(Number)
  t.deepEqual(
    losses,
    losses.toSorted((a, b) => b - a),
  )

  const before = await page.locator('#clock').textContent()
  const step = await page.locator('[data-figure="step"]').textContent()
  await page.locator('#scrubber').focus()
  await page.keyboard.press('PageDown')
  await page.locator('#clock', { hasNotText: before! }).waitFor()
  await page.locator('[data-figure="step"]', { hasNotText: step! }).waitFor()
  await until(async () => {
    const [figure, ...rows] = await page.locator('[data-figure="step"], #peers td:nth-of-type(5)').allTextContents()
    return Math.max(...rows.map(Number)) === Number(figure) // the table is at that moment, as the figures are
  })
  await page.waitForURL(url => Number(url.hash.slice('#at='.length)) < START + 60_000)

  await page.locator('#tab-peers').focus()
  await page.keyboard.press('End')
  await page.locator('#run').waitFor()
})

inBrowser('a link restores moment, selection, colours and search', async t => {
  const id = '12D3KooWSynthetic00002'
  const hash = `#at=${START + 30_000}&peer=${id}&colour=staleness&search=peer-3`
  const { page } = await stage(t, {}, { hash })
  await page.locator('#detail h2', { hasText: 'peer-3' }).waitFor()
  t.true(await page.locator('[name="colour-by"][value="staleness"]').isChecked())
  t.is(await page.locator('#search').inputValue(), 'peer-3')
  t.deepEqual(await page.locator('#peers tbody th button').allTextContents(), ['peer-3'])
  await untilStatus(page, 'Looking back, paused')
  await page.waitForURL(url => url.hash === hash)
})

inBrowser('a connection shows bytes, round trip, staleness and consensus distance, at any moment', async t => {
  const between = '12D3KooWSynthetic0000'
  const { page } = await stage(t, {}, { hash: `#at=${START + 30_000}&between=${between}0&between=${between}1` })
  await page.locator('#detail h2', { hasText: 'peer-1 ↔ peer-2' }).waitFor()
  await page.locator('#detail dt', { hasText: 'Latest bytes' }).waitFor()
  const facts = await page.locator('#detail dt').allTextContents()
  for (const name of ['Latest bytes', 'Round trip', 'Staleness', 'Consensus distance'])
    t.true(facts.includes(name), name)
  t.is(await page.locator('#detail dd').nth(facts.indexOf('Latest bytes')).textContent(), '81.2 kB')
})

inBrowser("an update keeps the order of a peer's partners, selected text, and a click that has begun", async t => {
  const id = '12D3KooWSynthetic00000'
  const { page, setTime } = await stage(t, {}, { hash: `#peer=${id}` })
  const partners = page.locator('#detail button[data-partner]')
  const update = async (ms: number) => {
    const before = await page.locator('#detail').textContent()
    setTime(ms)
    await until(async () => (await page.locator('#detail').textContent()) !== before)
  }
  await page.locator('#detail .curve').waitFor()
  await page.locator('#detail .id').selectText()
  await update(61_100)
  t.is(await page.evaluate('String(getSelection())'), id)
  t.deepEqual(await partners.allTextContents(), ['peer-2', 'peer-3', 'peer-4'])

  await slowClick(partners.first(), () => update(62_200))
  t.is(await page.locator('#detail h2').textContent(), 'peer-1 ↔ peer-2')
})

inBrowser('a click on an alert counts although another alert arrives during it', async t => {
  const { page, setTime } = await stage(t, { lostAt: { 1: START + 50_000, 2: START + 70_000 } })
  await page.click('#tab-alerts')
  await slowClick(page.locator('#alerts').getByRole('button', { name: 'Acknowledge' }), async () => {
    setTime(71_000)
    await page.locator('#alerts li', { hasText: 'peer-3' }).waitFor()
  })
  t.regex(String(await page.locator('#alerts li.over .message').allTextContents()), /^peer-2 was lost[^,]*$/)
})

inBrowser('it shows a lost connection, and reconnects by itself', async t => {
  const { page, server, setTime } = await stage(t)
  await row(page, 'peer-4').waitFor()
  await server.setReachable(false)
  await page.locator('body[data-connection="lost"]').waitFor()
  t.is(await page.locator('#connection').textContent(), 'Disconnected. Trying again…')
  t.is(await sky(page).getAttribute('data-peers'), '4', 'what was known stays in sight')
  t.is(await sky(page).getAttribute('data-pulses-shown'), null)
  // Nothing happens any more once it is back: what pulses was missed.
  setTime(60_500)
  await server.setReachable(true)
  await page.locator('body[data-connection="open"]').waitFor()
  t.is(await page.locator('#connection').textContent(), 'Live')
  await page.locator('#sky[data-pulses-shown="5"]').waitFor()
})

inBrowser('it shows errors: a moment that is refused, records that can no longer be read', async t => {
  const { page, server, setTime } = await stage(t)
  await row(page, 'peer-4').waitFor()
  const problem = page.locator('#problem')
  server.fails.state = 'Still being indexed'
  await page.locator('#scrubber').focus()
  await page.keyboard.press('PageDown')
  await page.locator('#problem', { hasText: 'Still being indexed' }).waitFor()
  t.is(await problem.getAttribute('role'), 'alert')
  delete server.fails.state
  await problem.waitFor({ state: 'hidden' })
  server.fails.state = 'Still being indexed'
  await page.locator('#scrubber').focus()
  await page.keyboard.press('PageDown')
  await problem.waitFor()
  await page.click('#live')
  await problem.waitFor({ state: 'hidden' })

  server.fails.source = 'Could not read the events'
  setTime(61_000)
  await page.locator('#problem', { hasText: 'events.jsonl: Could not read the events' }).waitFor()
  t.is(await sky(page).getAttribute('data-peers'), '4')
  const nobody = await stage(t, { peers: 0 })
  nobody.server.fails.source = 'Could not read the events'
  await nobody.page.reload()
  await nobody.page.locator('#empty-text', { hasText: 'events.jsonl: Could not read the events' }).waitFor()
})

inBrowser('a moment shown from the newest records alone is requested again once all are read', async t => {
  const { page, server } = await stage(t, { mode: 'replay' }, { hash: `#at=${START + 30_000}` })
  server.fails.indexed = 0.3
  await page.reload()
  await page.locator('#connection', { hasText: '30% of the records read' }).waitFor()
  await page.locator('#sky[data-peers="4"]').waitFor()
  const [again] = await Promise.all([page.waitForRequest(/api\/state/), delete server.fails.indexed])
  t.regex(again.url(), /at=/)
  await page.locator('#connection', { hasText: /^Replay, paused$/ }).waitFor()
})

inBrowser('no peers and one peer read well, on a phone and in the dark theme', async t => {
  const phone = { viewport: { width: 360, height: 740 }, colorScheme: 'dark' as const }
  const nobody = await stage(t, { peers: 0 }, phone)
  await nobody.page.locator('#empty-text', { hasText: 'No peers yet' }).waitFor()
  const alone = await stage(t, { peers: 1 }, phone)
  await alone.page.locator('#sky[data-peers="1"]').waitFor()
  t.is(await nobody.page.locator('#scrubber').inputValue(), '2000', 'the end, though there is none yet')
  t.is(await alone.page.locator('#empty').isVisible(), false)
  t.regex((await alone.page.locator('#legend').textContent())!, /averages as soon as another one joins/)
  for (const { page, faults } of [nobody, alone]) {
    t.is(await page.evaluate('document.documentElement.scrollWidth'), 360, 'nothing sticks out')
    t.deepEqual(faults, [])
  }
})

inBrowser('playing continues from the moment that was sought last, though it is not loaded yet', async t => {
  const { page, server } = await stage(t, { mode: 'replay' }, { hash: `#at=${START + 50_000}` })
  await row(page, 'peer-4').waitFor()
  server.fails.state = 'Still being indexed'
  await page.locator('#scrubber').focus()
  await page.keyboard.press('PageDown')
  await page.locator('#problem', { hasText: 'Still being indexed' }).waitFor()
  const [stream] = await Promise.all([page.waitForRequest(/api\/stream/), page.click('#play')])
  t.is(Number(new URL(stream.url()).searchParams.get('at')), START + 44_000)
})

inBrowser('all curves are in sight at 1280 by 800, with many kinds of failed exchanges', async t => {
  const { page } = await stage(t, {}, { viewport: { width: 1280, height: 800 } })
  await page.locator('#curves .bars div', { hasText: 'other' }).waitFor()
  const hidden = await page.locator('#curves').evaluate(curves => curves.scrollHeight - curves.clientHeight)
  t.is(hidden, 0)
})

inBrowser('a figure of zero is zero in its curve too', async t => {
  const { page, faults } = await stage(t, {
    lostAt: { 0: START + 9000, 1: START + 9000, 2: START + 9000, 3: START + 9000 },
  })
  await page.locator('#curves .uplot').first().waitFor()
  await page.locator('[data-figure="tokensPerSecond"]', { hasText: /^0$/ }).waitFor()
  await page.locator('#curves h2', { hasText: /^Tokens\/s0$/ }).waitFor()
  t.deepEqual(faults, [])
})

inBrowser('ticks are as large on a fine screen as on a coarse one', async t => {
  for (const deviceScaleFactor of [1, 2]) {
    const { page } = await stage(t, {}, { deviceScaleFactor })
    await page.locator('#curves .uplot').first().waitFor()
    const font = await page
      .locator('#curves canvas')
      .first()
      .evaluate(canvas => canvas.getContext('2d').font)
    const size = Number.parseFloat(font) / deviceScaleFactor
    t.true(size >= 10 && size <= 12, font)
  }
})

inBrowser('on a phone a peer selected in the table scrolls into view', async t => {
  const { page } = await stage(t, {}, { viewport: { width: 360, height: 740 } })
  await row(page, 'peer-3').locator('button').click()
  await page.locator('#detail h2', { hasText: 'peer-3' }).waitFor()
  const { y, height } = (await page.locator('#detail h2').boundingBox())!
  t.true(y >= 0 && y + height <= 740, `${y}`)
})

inBrowser('with too many connections the legend shows how many are drawn', async t => {
  const { page, faults } = await stage(t, { peers: 700 })
  await page.locator('#legend', { hasText: /the latest 2,000 of 2,\d{3} connections/ }).waitFor()
  t.deepEqual(faults, [])
})

inBrowser("a peer's name never becomes markup", async t => {
  const { page, faults } = await stage(t, { peers: 2, name: '<img src=x onerror=alert(1)>' })
  await page.locator('#peers tbody th button', { hasText: '<img src=x' }).first().waitFor()
  await page.locator('#peers tbody th button').first().click()
  await page.locator('#detail h2', { hasText: '<img src=x' }).waitFor()
  t.is(await page.locator('main img').count(), 0)
  t.deepEqual(faults, [])
})

/** Opens the page of a real dashboard server. */
async function served(
  t: ExecutionContext,
  { clock, source }: Pick<ReturnType<typeof imageRun>, 'clock' | 'source'>,
  viewport = { width: 1280, height: 800 },
): Promise<WatchedPage> {
  const dashboard = new Dashboard({ clock, source }, { port: 0, version: 'test' })
  const watched = await watchedPage(browser, (await dashboard.start()).url, { viewport })
  t.teardown(async () => {
    await watched.close()
    await dashboard.stop()
  })
  return watched
}

inBrowser("a phone's first screen has the algorithm, the metric, the time left and the slowest peer", async t => {
  const { page, faults } = await served(t, imageRun(), { width: 360, height: 740 })
  await page.locator('#curves h2', { hasText: /^Accuracy82%$/ }).waitFor()
  t.is(await page.locator('#method:visible').textContent(), 'averaging: pairwise')
  t.regex(
    (await page.locator('#vitals div > :visible').allTextContents()).join(' '),
    /Accuracy\s82%.*of 100\sTime left\s1 min 0 s.*Slowest\speer-c/s,
  )
  const { y, height } = (await sky(page).boundingBox())!
  t.true(y + height <= 740, 'the graph follows them, and is in sight too')
  t.deepEqual(await page.getByText(/token/i).allTextContents(), [])
  t.deepEqual(faults, [])
})

inBrowser("a demo's first screen has its bootstrap node, and its bound on the histogram of staleness", async t => {
  const run = imageRun([], { algorithm: 'pairwise', staleness: { policy: 'bounded', bound: 1 } })
  run.source.hasBootstrapNode = true
  const { page, faults } = await served(t, run)
  const { y, height } = (await page.locator('#curves .bound', { hasText: 'bound 1' }).boundingBox())!
  t.true(y + height <= 400)
  t.is(await page.locator('[data-figure="bound"]').textContent(), '1 step')
  t.is(await page.locator('#legend .discovery').count(), 1)
  t.deepEqual(faults, [])
})

inBrowser("a pipeline has only the charts that apply, and its host's warning", async t => {
  const { page, faults } = await served(t, pipelineRun())
  await page.locator('#curves h2', { hasText: 'Time training' }).waitFor()
  await page.locator('#curves h2', { hasText: 'Link rate' }).waitFor()
  const titles = await page.locator('#curves h2:visible').evaluateAll(all => all.map(each => each.firstChild.data))
  t.deepEqual(titles, ['Loss', 'Tokens/s', 'Busy share', 'Link rate', 'Bytes per token', 'Time training'])
  t.is(await page.locator('#cause code').textContent(), '<b>murmur plan</b>')
  t.deepEqual(faults, [])
})

inBrowser('a large swarm opens on its distribution, whose outliers can be selected', async t => {
  const { page, faults } = await served(t, watchedSwarm(100, 130))
  await page.locator('#overview button', { hasText: 'site-7' }).click()
  await page.locator('#detail h2', { hasText: 'site-7' }).waitFor()
  t.regex((await page.locator('#legend').textContent())!, /Partial view: 42 heard in 30s/)
  await page.fill('#search', 'site-33')
  await row(page, 'site-33').waitFor()
  t.deepEqual(faults, [])
})
