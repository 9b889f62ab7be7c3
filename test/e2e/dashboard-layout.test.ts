import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import type { Browser } from 'playwright-core'
import { systemClock } from '../../src/core/time/clock.ts'
import { RunsDirectory } from '../../src/dashboard/runs/runs-directory.ts'
import { findChromium, launchChromium, watchedPage } from '../support/browser.ts'
import { dashboardUnderTest } from '../support/dashboard-requests.ts'
import { folderWith } from '../support/data-files.ts'
import { GrowingRun } from '../support/growing-run.ts'
import { inBrowser } from '../support/in-browser.ts'
import { largeReport, watchedSwarm } from '../support/large-swarm.ts'
import { type Layout, layoutFaults, SCREENS, type Screen } from '../support/layout.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { atSecond, imageRun, SITES } from '../support/recorded-runs.ts'

/** Where the main parts of the dashboard's pages and of the report stand, and how large their text is. */

let browser: Browser
test.before(async () => {
  const executable = findChromium()
  if (executable !== undefined) browser = await launchChromium(executable)
})
test.after.always(() => browser?.close())

/** @param drawn a selector that matches once the page has its content */
async function expectLayout(t: ExecutionContext, url: string, drawn: string, layouts: Record<Screen | 'both', Layout>) {
  for (const screen of ['desktop', 'phone'] as const) {
    const { page, faults, close } = await watchedPage(browser, url, {
      viewport: SCREENS[screen],
      reducedMotion: 'reduce',
    })
    await page.locator(drawn).first().waitFor()
    const found = [...(await layoutFaults(page, layouts.both)), ...(await layoutFaults(page, layouts[screen]))]
    t.deepEqual([...found, ...faults], [])
    await close()
  }
}

const DRAWN = 'body[data-settled] #curves .uplot'

const FRAME: Layout = {
  h1: { text: [15, 18], inSight: true },
  '#verdict .headline': { text: [14, 16], inSight: true },
  '#vitals dd:visible': { text: [15, 20], below: '.top' },
  '#sky': { height: [300], below: '#vitals' },
  '.dock': { below: '#graph' },
  '#curves .plot.wide': { width: [330], height: [130] },
  '#scrubber': { width: [330], inSight: true },
  '#play': { height: [28], inSight: true },
}

const ONE_SCREEN: Layout = {
  '#sky': { width: [600], inSight: true },
  '.dock': { height: [190], inSight: true },
  '#curves': { rightOf: '#graph' },
}

inBrowser('a run that trains', async t => {
  const { source, clock } = imageRun()
  const { url } = await dashboardUnderTest(t, source, { clock })
  await expectLayout(t, `${url}#at=${atSecond(30)}`, DRAWN, {
    both: { ...FRAME, '#peers td:visible': { text: [12, 15] } },
    desktop: { ...ONE_SCREEN, '#peers tbody tr:last-child': { inSight: true } },
    phone: { '#sky': { centred: true, inSight: true }, '#curves': { centred: true, below: '.dock' } },
  })
})

inBrowser('a finished run has its result in sight, and on a desktop its peers too', async t => {
  const stamp = { by: SITES[0], time: atSecond(40) }
  const { source } = imageRun([{ type: 'report', ...largeReport(4), omitted: 0, ...stamp }])
  source.end()
  const { url } = await dashboardUnderTest(t, source)
  await expectLayout(t, url, DRAWN, {
    both: {
      ...FRAME,
      '#result': { inSight: true },
      '#result tbody tr:first-child td:last-child': { text: [12, 15], inSight: true },
    },
    desktop: {
      ...ONE_SCREEN,
      '#peers tbody tr:last-child': { inSight: true },
      '#curves .plot.wide': { inSight: true, below: '#result' },
    },
    phone: { '#vitals': { below: '#result' } },
  })
})

inBrowser('a large swarm', async t => {
  const { source, clock } = watchedSwarm(100, 130)
  const { url } = await dashboardUnderTest(t, source, { clock })
  await expectLayout(t, `${url}#at=${atSecond(129)}`, DRAWN, {
    both: {
      ...FRAME,
      '#search': { inSight: true },
      '#overview section:visible': { text: [11, 14], width: [100], height: [70] },
    },
    desktop: { ...ONE_SCREEN, '#overview section:visible >> nth=-1': { inSight: true } },
    phone: {},
  })
})

inBrowser('the list of runs, and their comparison with named columns and traffic', async t => {
  const [folder, now] = [folderWith({}), { time: atSecond(0) }]
  for (const [name, id] of Object.entries({ 'pairwise-every-step': 'a', 'diloco-every-30': 'b' }))
    new GrowingRun(join(folder, name), now, { id, exchangeEvery: id === 'a' ? 1 : 30 }).start().train(60).stop()
  const { url } = await dashboardUnderTest(t, new RunsDirectory({ clock: systemClock }, folder))
  await expectLayout(t, url, '#runs tbody a', {
    both: {
      '#filter': { inSight: true },
      '#runs': { centred: true, below: '.top' },
      '#runs tbody a': { text: [12, 15], inSight: true },
      '#runs tbody td:nth-of-type(2)': { inSight: true },
      '#compare': { inSight: true, below: '#runs' },
    },
    desktop: { '#runs': { width: [1200] } },
    phone: {},
  })
  const [first, second] = [0, 1].map(i => `.charts.main .plot >> nth=${i}`) as [string, string]
  await expectLayout(t, `${url}#compare=pairwise-every-step&compare=diloco-every-30`, '.charts .uplot', {
    both: {
      [first]: { width: [330], height: [180], inSight: true },
      '.compared': { below: second },
      '.compared thead a >> nth=-1': { text: [12, 15], width: [40] },
      '.compared tr:has-text("Bytes sent") td:text-is("360 kB") >> nth=1': { text: [12, 15] },
      '.compared tr:has-text("Bytes per token") td:text-is("31.3") >> nth=1': {},
    },
    desktop: { [second]: { rightOf: first } },
    phone: { [second]: { below: first } },
  })
})

inBrowser('a report with the comparison of `murmur compare`', async t => {
  const directory = folderWith({})
  cpSync(join(import.meta.dirname, '../fixtures/stored/205f1de3/chat'), directory, { recursive: true })
  const file = join(directory, 'report.html')
  await murmurInProcess('report', directory, '--html', file).ended
  const arms = 'h2:has-text("Did joining pay")'
  await expectLayout(t, pathToFileURL(file).href, 'main', {
    both: {
      main: { centred: true, width: [350, 1100] },
      h1: { text: [20, 36], inSight: true },
      p: { text: [14, 18], inSight: true, below: 'h1' },
      'tbody td': { text: [13, 18] },
      [arms]: { below: 'table' },
      [`${arms} ~ .scroll table`]: { below: arms },
    },
    desktop: { 'thead th': {} },
    phone: {},
  })
})
