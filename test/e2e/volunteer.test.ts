import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import type { Locator, Page } from 'playwright-core'
import type { RunReport } from '../../src/core/events/run-report.ts'
import { watchedPage } from '../support/browser.ts'
import { createHosts, type Hosts } from '../support/hosts.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { browserAtHome, clickInMail, startProxy, withRemotePage } from '../support/remote-page.ts'
import { runFolder } from '../support/run-folder.ts'
import { tinyText } from '../support/tiny-text.ts'

/** A real run with `--web` on one host, and a volunteer's browser on another. The hosts' interfaces count the bytes. */

const SERVER = '198.51.100.11:8789'
const UNITS: Readonly<Record<string, number>> = { B: 1, kB: 1e3, MB: 1e6, GB: 1e9 }

async function stage(t: ExecutionContext) {
  const hosts = await createHosts(t)
  const { folder, yaml } = await runFolder(t, {
    model: { layers: 3, width: 16, heads: 2, context: 16 },
    averaging: { timeout: 300 },
    heartbeat: { interval: 2, timeout: 300 },
  })
  const directory = join(folder, 'run')
  const args = ['start', yaml, '--web', '8789', '--share-text', '--no-mdns', '--threads', '1', '--directory', directory]
  const init = { via: hosts.on('u1'), env: { XDG_CACHE_HOME: join(folder, 'cache') } }
  const organizer = spawnMurmur(t, args, init)
  const { url } = await organizer.object(({ type }) => type === 'page')
  const browser = await browserAtHome(t, hosts, folder)
  const { page, faults } = await watchedPage(browser, 'about:blank', { ignoreHTTPSErrors: true })
  const thrown = () => faults.filter(fault => fault.startsWith('thrown'))
  const stop = () => spawnMurmur(t, ['stop', directory], init).ended
  return { hosts, folder, directory, organizer, page, thrown, stop, query: new URL(url as string).search }
}

const figure = (page: Page, name: string): Locator =>
  page.locator('dl div:visible', { has: page.getByText(name, { exact: true }) }).locator('dd')

async function bytesIn(place: Locator): Promise<number> {
  const [value, unit] = (await place.filter({ hasText: /\d \w?B/ }).textContent())!.split(' ')
  return Number(value) * UNITS[unit!]!
}

const stepsOf = async (page: Page) => Number((await figure(page, 'Steps').first().textContent())!.replaceAll(',', ''))

async function train(page: Page): Promise<void> {
  await page.getByRole('button', { name: 'Start training' }).click()
  await page.getByRole('heading', { name: /^Training/ }).waitFor()
}

/** Reads the interface of the browser's host, which does not count what the slow link has dropped on the way there. */
async function counters(hosts: Hosts): Promise<{ received: number; both: number }> {
  const line = await hosts.run('on', 'a', 'awk', '$1 == "eth0:" { print $2, $10 }', '/proc/net/dev')
  const [received, sent] = line.split(' ').map(Number) as [number, number]
  return { received, both: received + sent }
}

function isNear(t: ExecutionContext, what: string, shown: number, counted: number): void {
  t.log(`${what}: the page says ${Math.round(shown)} bytes, the network counted ${Math.round(counted)}`)
  t.true(Math.abs(shown - counted) <= 0.2 * counted, what)
}

withRemotePage('over HTTPS on a slow link, the download and the traffic are as the page says', async t => {
  const { hosts, page, thrown, query } = await stage(t)
  await clickInMail(page, `https://${SERVER}/${query}`)
  const promised = await bytesIn(figure(page, 'To load').first())
  await hosts.run('rate', 'ra', '3', '3')
  const before = await counters(hosts)
  await train(page)
  const [began, start] = [performance.now(), await counters(hosts)]
  await bytesIn(figure(page, 'Traffic').last())
  await page.waitForTimeout(5000)
  const counted = (3_600_000 * ((await counters(hosts)).both - start.both)) / (performance.now() - began)
  const hourly = await bytesIn(figure(page, 'Traffic').last())
  isNear(t, 'download', promised, start.received - before.received)
  isNear(t, 'traffic in an hour', hourly, counted)
  t.deepEqual(thrown(), [])
})

withRemotePage(
  'behind a TLS proxy, a volunteer keeps its steps and its secrets, and tries the final model',
  async t => {
    const { hosts, folder, directory, organizer, page, thrown, stop, query } = await stage(t)
    await clickInMail(page, `${await startProxy(hosts, folder, SERVER)}/${query}`)
    const pick = (name: string, text: string) =>
      page.locator('#pick').setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.from(text) })
    const diary = Array.from({ length: 200 }, (_, i) => JSON.stringify({ text: `${i} ${tinyText(200 + i)}` })).join(
      '\n',
    )
    await page.getByRole('button', { name: 'Start training' }).waitFor()
    await pick('note.txt', 'Too short.')
    await page.getByRole('button', { name: 'Start training' }).click()
    await page.getByText('There is too little text').waitFor()
    await page.getByRole('button', { name: 'Close' }).click()
    await page.getByRole('button', { name: 'Remove note.txt' }).click()
    await pick('diary.jsonl', diary)
    await page.getByRole('button', { name: 'Remove diary.jsonl' }).waitFor()
    t.true(await page.locator('#files-problem').isHidden())
    await train(page)
    await organizer.event('exchange', ({ outcome }) => outcome === 'ok')
    await figure(page, 'Steps').first().filter({ hasText: /\d\d/ }).waitFor()

    const steps = await stepsOf(page)
    await page.context().clearCookies()
    await page.reload()
    const welcome = await page.getByText(/^Welcome back/).textContent()
    t.true(Number(welcome!.replaceAll(/\D/g, '')) >= steps, welcome!)
    await pick('diary.jsonl', diary)
    await page.getByRole('button', { name: 'Remove diary.jsonl' }).waitFor()
    await train(page)
    const earned = await stepsOf(page)
    await page.getByText('Settings', { exact: true }).click()
    await page.getByLabel('Name that others see').fill('grace')
    await page.keyboard.press('Tab')
    const { peer } = await organizer.event('status', ({ name, state }) => name === 'grace' && state === 'training')
    t.true(earned >= steps && (await stepsOf(page)) >= earned)

    t.is((await stop()).code, 0)
    await page.getByText('The run is complete.').waitFor()
    await organizer.ended
    t.regex((await page.locator('#result').textContent())!, /The loss of .* on text that it never saw is \d\.\d{4}/)
    await page.getByLabel('The beginning of a text').fill('Dear diary')
    await page.keyboard.press('Enter')
    await page.locator('#sample-text', { hasText: /^Dear diary./s }).waitFor()

    const { sites } = JSON.parse(await readFile(join(directory, 'report.json'), 'utf8')) as RunReport
    const row = sites.find(({ id }) => id === peer)
    t.like(row, { examples: null, before: null, after: null, withheld: true })
    t.deepEqual(row?.curve, [])
    t.false(organizer.all('status').some(status => status.peer === peer && typeof status.loss === 'number'))
    t.deepEqual(thrown(), [])
  },
)
