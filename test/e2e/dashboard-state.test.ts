import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import type { Browser, Page } from 'playwright-core'
import { showDashboard } from '../../src/cli/sessions/show-dashboard.ts'
import type { CommandContext } from '../../src/cli/terminal/context.ts'
import { type Random, random } from '../../src/core/math/random.ts'
import { type Clock, systemClock } from '../../src/core/time/clock.ts'
import type { RunInfo } from '../../src/dashboard/api/run.ts'
import type { RunList } from '../../src/dashboard/api/runs.ts'
import { LiveSource } from '../../src/dashboard/sources/live-source.ts'
import { readEvents } from '../../src/run/records/read-events.ts'
import { findChromium, launchChromium, watchedPage } from '../support/browser.ts'
import { dashboardUnderTest } from '../support/dashboard-requests.ts'
import { folderWith } from '../support/data-files.ts'
import { GrowingRun } from '../support/growing-run.ts'
import { inBrowser } from '../support/in-browser.ts'
import { until } from '../support/until.ts'

/**
 * The dashboard is a function of its address and the run: whatever a reader and the run have done, the page equals a
 * fresh load of its address. `MURMUR_TEST_SEEDS=7,8` draws other sequences.
 */

const SEEDS = process.env.MURMUR_TEST_SEEDS?.split(',') ?? ['1', '2']

/** How often a page is compared before it counts as stale. It asks its server at least every three seconds. */
const PATIENCE = { looks: 150, ms: 200 }

let browser: Browser
test.before(async () => {
  const executable = findChromium()
  if (executable !== undefined) browser = await launchChromium(executable)
})
test.after.always(() => browser?.close())

interface Scene {
  page: Page
  draw: Random
  folder: string
  url: string
  now: { time: number }
  runs: GrowingRun[]
}

async function clickAny({ page, draw }: Scene, selector: string): Promise<void> {
  const found = await page.locator(`${selector} >> visible=true`).all()
  if (found.length > 0) await found[draw.integer(found.length)]!.click()
}

async function clickScrubber(page: Page, share: number): Promise<void> {
  const { x, y, width, height } = (await page.locator('#scrubber').boundingBox())!
  await page.mouse.click(x + 7 + share * (width - 14), y + height / 2)
}

async function seek({ page, draw }: Scene, most = 1): Promise<void> {
  await clickScrubber(page, most * draw.next())
  await page.keyboard.press('ArrowLeft') // The click may have hit the thumb.
  await settled(page)
}

/** What a reader or the run may do while one run's dashboard is open. */
const ACTIONS: Readonly<Record<string, (scene: Scene) => Promise<unknown>>> = {
  seek,
  'seek again': seek,
  'paste a link to a moment before the run': ({ page }) => page.evaluate(`location.hash = 'at=1000&tab=events'`),
  async 'select a peer'(scene) {
    await scene.page.click('#tab-peers')
    await scene.page.locator('#peers').waitFor()
    await clickAny(scene, '#peers tbody button')
  },
  'select a connection, or nothing': scene => clickAny(scene, '#detail button'),
  'open a list': scene => clickAny(scene, '[role="tab"]'),
  'choose colours': scene => clickAny(scene, '#colour-by label'),
  async 'touch the thumb, play and pause'(scene) {
    const { page } = scene
    await seek(scene, 0.3)
    await page.selectOption('#speed', '2')
    await clickScrubber(page, Number(await page.locator('#scrubber').inputValue()) / 2000)
    await settled(page)
    const before = await page.locator('#clock').textContent()
    await page.click('#play')
    await page.locator('#clock', { hasNotText: before! }).waitFor()
    await page.click('#play')
  },
  async 'play to the end'(scene) {
    const { page } = scene
    await seek(scene, 0.9)
    await page.evaluate(`location.hash = location.hash.replace(/&speed=[^&]*/, '') + '&speed=1024'`)
    await page.locator('#speed option:checked', { hasText: '1024' }).waitFor({ state: 'attached' })
    await page.click('#play')
    await page.waitForURL(url => !url.hash.includes('at='))
  },
  'press Live': scene => clickAny(scene, '#live'),
  'resume or train on': async ({ runs: [run], draw }) =>
    (run!.isRunning ? run! : run!.start()).train(20, draw.next() < 0.5 ? 'ben' : undefined).train(draw.integer(2) * 12),
  'resume or stop': async ({ runs: [run] }) => (run!.isRunning ? run!.train(1).stop() : run!.start().train(5)),
}

/** Serves the folder as `murmur dashboard` does, at a time of day that moves only with the runs. */
async function serve(t: ExecutionContext, folder: string, now: Scene['now']): Promise<string> {
  const clock: Clock = { ...systemClock, date: () => now.time }
  const [stopping, served] = [new AbortController(), Promise.withResolvers<string>()]
  const output = { result: ({ url }: { url: string }) => served.resolve(url), line() {} }
  const context = { clock, output, signal: stopping.signal, interrupt: { describeStop() {} } }
  const serving = showDashboard(context as unknown as CommandContext, { port: 0, host: '127.0.0.1' }, folder)
  t.teardown(async () => {
    stopping.abort()
    await serving
  })
  serving.catch(served.reject)
  return await served.promise
}

/** Waits until the server has read all that the runs have written. */
function served({ url, runs, now }: Scene): Promise<void> {
  const get = async <T>(path: string) => (await (await fetch(url + path)).json()) as Partial<T>
  return until(async () => {
    if (runs.length === 1) return (await get<RunInfo>('api/run')).revision === runs[0]!.written
    const listed = (await get<RunList>('api/runs')).runs ?? []
    if (listed.length < runs.length || !listed.some(({ to }) => to === now.time)) return false
    return (await get<RunInfo>('run/a/api/run')).revision === runs[0]!.written
  })
}

const settled = (page: Page) =>
  page.locator('body[data-settled], #list:visible tbody tr, #comparison:visible .uplot').first().waitFor()

/** All that a page says and draws, in closed tabs too. The graph's positions are left out, since they have momentum. */
const CONTENT = `(() => {
  const all = (selector, read) => [...document.querySelectorAll(selector)].map(read)
  const shown = (selector, read) => all(selector, each => each.checkVisibility() ? read(each) : null)
  const hash = text => [...text].reduce((sum, letter) => (31 * sum + letter.charCodeAt(0)) | 0, 0)
  return {
    title: document.title,
    text: document.body.innerText.split('\\n').filter(line => !line.startsWith('Alert: ')),
    lists: all('#events li, #alerts li, #peers tbody tr, #graph-summary', each => each.textContent),
    graph: all('#sky', ({ dataset }) => [dataset.peers, dataset.connections]),
    shapes: shown('polygon, polyline', each => each.getAttribute('points')),
    controls: shown('.timeline :is(input, select), [type=radio]', each => [each.value, each.checked, each.disabled]),
    marks: shown('[aria-pressed], #play', each => [each.ariaPressed, each.ariaLabel]),
    charts: shown('.uplot canvas', each => hash(each.toDataURL())).filter(each => each !== null),
  }
})()`

async function expectFresh(t: ExecutionContext, scene: Scene, fresh: Page, done: readonly string[]): Promise<void> {
  const { page } = scene
  await page.mouse.move(0, 0)
  await served(scene)
  let [found, expected, loaded]: [unknown, unknown, string?] = [undefined, undefined]
  for (let look = 0; look < PATIENCE.looks; look++) {
    await settled(page)
    if (loaded !== page.url()) {
      loaded = page.url()
      await fresh.goto('about:blank')
      await fresh.goto(loaded)
    }
    await settled(fresh)
    // A page whose address has come to mean another one loads that by itself, which may interrupt this look.
    ;[found, expected] = await Promise.all([page.evaluate(CONTENT).catch(String), fresh.evaluate(CONTENT)])
    if (isDeepStrictEqual(found, expected)) break
    await systemClock.sleep(PATIENCE.ms)
  }
  t.deepEqual(found, expected, `${page.url()} after: ${done.join('; ')}`)
}

for (const seed of SEEDS) {
  inBrowser(`after each action of sequence ${seed}, the page equals a fresh load of its address`, async t => {
    const [draw, folder, now] = [random(seed), folderWith({}), { time: Date.UTC(2026, 0, 1, 12) }]
    const first = new GrowingRun(join(folder, 'a'), now).start().train(20).train(25, 'cleo').train(20).stop()
    const url = await serve(t, folder, now)
    const [{ page, faults, close }, fresh] = [
      await watchedPage(browser, url, { reducedMotion: 'reduce' }),
      await watchedPage(browser, url, { reducedMotion: 'reduce' }),
    ]
    t.teardown(() => Promise.all([close(), fresh.close()]).then(() => {}))
    const scene: Scene = { page, draw, folder, url, now, runs: [first] }
    const done: string[] = []
    const act = async (name: string, action = ACTIONS[name]!) => {
      done.push(name)
      await action(scene)
      await expectFresh(t, scene, fresh.page, done)
    }
    await settled(page)
    const names = draw.shuffle([...Object.keys(ACTIONS), ...Object.keys(ACTIONS)])
    const added = 6 + draw.integer(12)
    for (const name of names.slice(0, added)) await act(name)

    await act('add a run', async () => {
      scene.runs.push(new GrowingRun(join(folder, 'b'), now, { id: 'b', exchangeEvery: 10 }).start().train(30).stop())
      if (first.isRunning) first.train(1).stop()
    })
    t.deepEqual((await page.locator('#runs tbody a').allTextContents()).sort(), ['a', 'b'])
    await act('compare', () => page.goto(`${url}#compare=a&compare=b`))
    await act('resume or stop')
    await act('open a run', () => page.locator('.run-legend a').first().click())
    for (const name of names.slice(added)) await act(name)
    t.deepEqual(
      faults.filter(fault => !fault.includes('404')),
      [],
      'only the request that finds the list in place of the run fails',
    )
  })
}

inBrowser('a run that takes over the folder of a deleted one replaces it in the open page', async t => {
  const [folder, now] = [join(folderWith({}), 'run'), { time: Date.UTC(2026, 0, 1, 12) }]
  new GrowingRun(folder, now).start().train(20).stop()
  const { page, close } = await watchedPage(browser, await serve(t, folder, now))
  t.teardown(close)
  await page.getByText('20 of 1000 steps').first().waitFor()
  await rm(folder, { recursive: true })
  await page.locator('#problem', { hasText: 'no such file or folder' }).waitFor()
  new GrowingRun(folder, now).start().train(7).stop()
  await page.getByText(', 7 of 1000 steps').first().waitFor()
  t.false(await page.locator('#problem').isVisible())
})

inBrowser('a page that is paused or replays when its command ends shows the end, and keeps its icons', async t => {
  const now = { time: Date.now() - 600_000 }
  const clock: Clock = { ...systemClock, date: () => now.time }
  const folder = folderWith({})
  new GrowingRun(folder, now).start().train(200).stop()
  const source = new LiveSource({ clock }, { kind: 'local', name: 'run', directory: 'run', reopen: () => 'reopen' })
  for await (const event of readEvents(join(folder, 'anna', 'events.jsonl'))) source.write(event)
  const { dashboard, url } = await dashboardUnderTest(t, source, { clock })
  const pages = []
  for (const stream of ['only=closing', 'speed=1']) {
    const { page, close } = await watchedPage(browser, `${url}#speed=1&tab=events`)
    t.teardown(close)
    await settled(page)
    const opened = page.waitForResponse(response => response.url().includes(stream))
    await clickScrubber(page, 0.1)
    if (stream === 'speed=1') await page.click('#play')
    await opened
    pages.push(page)
  }
  source.end()
  await dashboard.stop()
  for (const page of pages) {
    await page.locator('#connection', { hasText: /The end|Disconnected/ }).waitFor()
    t.is(await page.locator('#connection').textContent(), 'The end')
    t.regex((await page.locator('#verdict').textContent())!, /200 steps/)
    await page.locator('#events li').first().waitFor()
    t.true(await page.evaluate(`document.querySelector('#play-icon').getBBox().width > 0`))
  }
})
