import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import type { Browser, Page } from 'playwright-core'
import { ownDashboard } from '../../src/cli/sessions/serve-dashboard.ts'
import type { Output } from '../../src/cli/terminal/output.ts'
import { findChromium, launchChromium, watchedPage } from '../support/browser.ts'
import { dashboardUnderTest } from '../support/dashboard-requests.ts'
import { inBrowser } from '../support/in-browser.ts'
import { largeReport } from '../support/large-swarm.ts'
import { layoutFaults, SCREENS } from '../support/layout.ts'
import { atSecond, imageRun, SITES } from '../support/recorded-runs.ts'

/** How people get to a page, and what they see when they cannot, or when it ends. */

const TOKEN = 'q7+Vx/0aB3+kL9/mN2pR5sT8uW1yZ4cE6gH0jK=='

let browser: Browser
test.before(async () => {
  const executable = findChromium()
  if (executable !== undefined) browser = await launchChromium(executable)
})
test.after.always(() => browser?.close())

async function opened(t: ExecutionContext, url: string): Promise<Page> {
  const { page, close } = await watchedPage(browser, url)
  t.teardown(close)
  return page
}

/** Serves a page on `localhost`, which to a browser is another site than 127.0.0.1. */
async function otherSite(t: ExecutionContext, body: string): Promise<string> {
  const server = createServer((_, response) => response.writeHead(200, { 'content-type': 'text/html' }).end(body))
  t.teardown(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://localhost:${(server.address() as AddressInfo).port}/`
}

const dashboardOf = (page: Page) => page.locator('#peers tbody tr').first().waitFor()
const heading = (page: Page, text: string) => page.getByRole('heading', { name: text }).waitFor()

inBrowser('a link opens from another site, with its view, and that site still gets nothing', async t => {
  const { url } = await dashboardUnderTest(t, imageRun().source, { token: TOKEN })
  const bare = new URL('/', url).href
  const mail = await otherSite(
    t,
    `<a id="keyed" href="${url}#peer=peer-b">1</a> <a id="bare" href="${bare}#peer=peer-c">2</a>
     <a id="api" href="${bare}api/run">3</a> <form method="post" action="${bare}"><button>4</button></form>`,
  )
  const page = await opened(t, mail)
  await page.click('#keyed')
  await page.locator('#detail h2', { hasText: 'peer-b' }).waitFor()
  t.is(page.url(), `${bare}#peer=peer-b`, 'the token has left the address')
  await page.reload()
  await dashboardOf(page)
  t.like(await page.context().cookies(), [{ sameSite: 'Strict', httpOnly: true }])

  await page.goto(mail)
  await page.click('#bare')
  await page.locator('#detail h2', { hasText: 'peer-c' }).waitFor()
  for (const control of ['#api', 'button']) {
    await page.goto(mail)
    const [response] = await Promise.all([
      page.waitForResponse(each => each.url().startsWith(bare)),
      page.click(control),
    ])
    t.is(response.status(), 401, control)
  }
})

inBrowser('a missing, wrong or lost key leads to a page that asks for it', async t => {
  const { url, ask } = await dashboardUnderTest(t, imageRun().source, { token: TOKEN })
  t.is((await ask('/api/run', { headers: { authorization: `Bearer ${TOKEN}` } })).status, 200)
  t.is((await ask(`/api/run?token=${TOKEN}`)).status, 200, 'pasted into an address as it is')
  const page = await opened(t, new URL('/#peer=peer-b', url).href)
  await heading(page, 'This page needs a key')
  for (const size of Object.values(SCREENS)) {
    await page.setViewportSize(size)
    const layout = {
      main: { centred: true, width: [350, 600] },
      p: { text: [16], below: 'h1' },
      input: { inSight: true, width: [200], below: 'p' },
      button: { inSight: true, rightOf: 'input' },
    } as const
    t.deepEqual(await layoutFaults(page, layout), [])
  }
  const give = async (text: string) => {
    await page.getByLabel('Link or key').fill(text)
    await page.keyboard.press('Enter')
  }
  await give(TOKEN.slice(1))
  await heading(page, 'This key is not the right one')
  await give(TOKEN)
  await page.locator('#detail h2', { hasText: 'peer-b' }).waitFor()

  // The open stream outlives the cookie, so the page notices the loss at its next request.
  await page.locator('body[data-settled]').waitFor()
  await page.context().clearCookies()
  await page.goto(new URL('/#peer=peer-c', url).href)
  await heading(page, 'This page needs a key')
  await give(url)
  await page.locator('#detail h2', { hasText: 'peer-c' }).waitFor()
})

inBrowser('a stale link leads to a page with the way on', async t => {
  const { url } = await dashboardUnderTest(t, imageRun().source)
  const page = await opened(t, `${url}run/gone/`)
  await heading(page, 'Nothing is here')
  await page.getByRole('link').click()
  await dashboardOf(page)
  t.is(page.url(), url)
})

inBrowser('when a command ends with its dashboard, the page has the result and says how to open it again', async t => {
  const { clock, events } = imageRun()
  const lines: string[] = []
  const output = { line: (line: string) => lines.push(line) } as unknown as Output
  await using resources = new AsyncDisposableStack()
  const init = { name: 'demo', directory: 'runs/my demo' }
  const { source } = await ownDashboard({ clock, output }, { asked: 0, host: '127.0.0.1' }, init, resources)
  for (const event of events) source.write(event)
  const page = await opened(t, lines[0]!.split(' ').at(-1)!)
  await page.locator('body[data-settled]').waitFor()
  for (const by of SITES) {
    source.write({ type: 'report', ...largeReport(3), omitted: 0, by, time: atSecond(40) })
    source.write({ type: 'state', state: 'stopped', by, time: atSecond(40) })
  }
  const refused = page.waitForEvent('requestfailed', request => request.url().endsWith('api/run'))
  await resources.disposeAsync()
  await refused
  await page.locator('#next').waitFor()
  t.regex((await page.locator('#next code').textContent())!, /murmur.* dashboard "runs\/my demo"$/)
  t.is(await page.locator('#connection').textContent(), 'The end')
  t.regex((await page.locator('#verdict .headline').textContent())!, /^Finished: 3 peers/)
  t.true(await page.locator('#result tbody').isVisible())
  t.false(await page.locator('#live').isVisible())
})
