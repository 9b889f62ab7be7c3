import { join } from 'node:path'
import { watchedPage } from '../support/browser.ts'
import { folderWith } from '../support/data-files.ts'
import { GrowingRun } from '../support/growing-run.ts'
import { createHosts } from '../support/hosts.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { browserAtHome, clickInMail, startProxy, withRemotePage } from '../support/remote-page.ts'

const DASHBOARD = '198.51.100.11:8787'

withRemotePage(
  'a link in webmail opens a live dashboard of another host, directly and through a TLS proxy',
  async t => {
    const [hosts, folder] = [await createHosts(t), folderWith({})]
    // The records lie in the future, so the run is live however slow the machine is.
    const run = new GrowingRun(join(folder, 'run'), { time: Date.now() + 3_600_000 }).start().train(10)
    const args = ['dashboard', join(folder, 'run'), '--host', '0.0.0.0', '--port', '8787']
    const { url } = await spawnMurmur(t, args, { via: hosts.on('u1') }).object(({ type }) => type === 'dashboard')
    const proxy = await startProxy(hosts, folder, DASHBOARD)
    const browser = await browserAtHome(t, hosts, folder)
    for (const [i, origin] of [`http://${DASHBOARD}`, proxy].entries()) {
      const { page, faults, close } = await watchedPage(browser, origin, { ignoreHTTPSErrors: true })
      await page.getByRole('heading', { name: 'This page needs a key' }).waitFor()
      await clickInMail(page, `${origin}/${new URL(url as string).search}#peer=ben`)
      await page.locator('#detail polyline').waitFor()
      run.train(10)
      await page.locator('[data-figure="step"]', { hasText: `${20 + 10 * i}` }).waitFor()
      t.is(await page.locator('#connection').textContent(), 'Live', 'the stream is not buffered')
      t.is(page.url(), `${origin}/#peer=ben`)
      t.like(await page.context().cookies(), [{ sameSite: 'Strict', secure: origin.startsWith('https') }])
      t.deepEqual(
        faults.filter(fault => fault.startsWith('thrown')),
        [],
      )
      await close()
    }
  },
)
