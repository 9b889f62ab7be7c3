import { appendFile, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { findChromium, launchChromium, watchedPage } from '../support/browser.ts'
import { RecordedPeer } from '../support/event-log.ts'
import { inBrowser } from '../support/in-browser.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { slowClick } from '../support/slow-click.ts'
import { until } from '../support/until.ts'

const executable = findChromium()

/** A directory with runs that differ in one setting, and something that is no run. */
async function sweep(t: ExecutionContext, rates: readonly number[]): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'murmur-runs-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  for (const [i, rate] of rates.entries()) {
    const peer = new RecordedPeer('alone', 1_700_000_000_000 + i * 3_600_000)
    for (let step = 1; step <= 40; step++) {
      peer.step(500)
      if (step % 10 === 0) peer.evaluation()
    }
    peer.add({ type: 'state', state: 'stopped' }).write(join(folder, `rate-${rate}`, 'events.jsonl'))
    const settings = `name: sweep\nsteps: 40\nbatch: 8\noptimizer: {learningRate: ${rate}}\n`
    await writeFile(join(folder, `rate-${rate}`, 'run.yaml'), `# Run ${String(i).repeat(32)}\n${settings}`)
  }
  await writeFile(join(folder, 'notes.txt'), 'not a run')
  return folder
}

inBrowser('runs are listed, filtered, opened, and compared by an address that can be sent', async t => {
  const browser = await launchChromium(executable!)
  t.teardown(() => browser.close())
  const folder = await sweep(t, [0.001, 0.002, 0.004])
  const server = spawnMurmur(t, ['dashboard', folder, '--port', '0'])
  const { url } = await server.object(({ type }) => type === 'dashboard')
  const { page, faults } = await watchedPage(browser, url as string)
  const names = page.locator('#runs tbody th a')
  await names.nth(2).waitFor()
  t.deepEqual(await names.allTextContents(), ['rate-0.004', 'rate-0.002', 'rate-0.001'], 'the newest first')

  await page.locator('#filter').fill('0.002')
  await names.nth(1).waitFor({ state: 'detached' })
  await page.getByLabel('Compare rate-0.002').check()
  await page.locator('#filter').fill('')
  await page.getByLabel('Compare rate-0.001').check()
  await page.locator('#compare').click()
  await page.locator('.charts .uplot').first().waitFor()
  const told = async (from: typeof page) => await from.locator('.compared tbody').last().locator('tr').allTextContents()
  t.deepEqual(await told(page), ['Settings that differ', 'optimizer.learningRate0.0020.001'])

  await page.getByLabel('Over').selectOption('tokens')
  await page.getByLabel('Log scale').check()
  await page.reload()
  await page.locator('.charts .uplot').first().waitFor()
  t.is(await page.getByLabel('Over').inputValue(), 'tokens', 'the browser remembers how curves are drawn')
  t.true(await page.getByLabel('Log scale').isChecked())

  const other = await watchedPage(browser, page.url())
  await other.page.locator('.compared tbody').last().waitFor()
  t.deepEqual(await told(other.page), await told(page))
  await page.goBack()
  t.true(await page.getByLabel('Compare rate-0.001').isChecked(), 'the list is as it was')

  await names.first().click()
  await page.locator('#peers tbody tr').first().waitFor()
  t.is(await page.locator('#title').textContent(), 'rate-0.004')
  await page.locator('#all-runs').click()
  await names.nth(2).waitFor()
  t.deepEqual([...faults, ...other.faults], [])
})

inBrowser('a click leaves a run out of a comparison although its table changes during it', async t => {
  const browser = await launchChromium(executable!)
  t.teardown(() => browser.close())
  const folder = await sweep(t, [0.001, 0.002, 0.004])
  const server = spawnMurmur(t, ['dashboard', folder, '--port', '0'])
  const { url } = await server.object(({ type }) => type === 'dashboard')
  const { page } = await watchedPage(browser, url as string)
  for (const rate of [0.001, 0.002, 0.004]) await page.getByLabel(`Compare rate-${rate}`).check()
  await page.locator('#compare').click()
  await page.locator('.charts .uplot').first().waitFor()

  await slowClick(page.getByLabel('Leave out rate-0.002'), async () => {
    const before = await page.locator('.compared').textContent()
    const peer = new RecordedPeer('alone', 1_700_000_000_000)
    for (let step = 1; step <= 77; step++) peer.step(500)
    await appendFile(join(folder, 'rate-0.001', 'events.jsonl'), `${JSON.stringify(peer.events.at(-1))}\n`)
    await until(async () => (await page.locator('.compared').textContent()) !== before)
  })
  t.deepEqual(String(await page.evaluate('location.hash')).match(/rate-[\d.]+/g), ['rate-0.001', 'rate-0.004'])
})
