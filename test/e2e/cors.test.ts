import type { ExecutionContext } from 'ava'
import { Hono } from 'hono'
import { HttpServer, type Routes } from '../../src/http/http-server.ts'
import { findChromium, launchChromium } from '../support/browser.ts'
import { inBrowser } from '../support/in-browser.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

const KEY = 'k'.repeat(32)

/** The port of an empty web application. */
async function application(t: ExecutionContext): Promise<number> {
  const routes: Routes = new Hono()
  const server = new HttpServer(
    routes.get('/', c => c.html('<title>App</title>')),
    { port: 0 },
  )
  t.teardown(() => server.stop())
  return (await server.start()).port
}

inBrowser('only the origins of --cors can call the API from a browser', async t => {
  const port = await application(t)
  const [listed, other] = [`http://localhost:${port}/`, `http://127.0.0.1:${port}/`]
  const model = await tinyModelFolder(t)
  const serve = async (env: Record<string, string>): Promise<string> => {
    const server = spawnMurmur(t, ['serve', model, '--port', '0', '--threads', '1', '--cors', listed], { env })
    return `http://127.0.0.1:${(await server.object(({ type }) => type === 'serving')).port}`
  }
  const [open, keyed] = await Promise.all([serve({}), serve({ MURMUR_API_KEY: KEY })])
  const browser = await launchChromium(findChromium()!)
  t.teardown(() => browser.close())
  const page = await browser.newPage()
  page.setDefaultTimeout(0)
  const body = JSON.stringify({
    prompt: 'a',
    stream: true,
    response_format: { type: 'json_object', schema: { const: 'é' } },
  })
  const post = (server: string, headers: Record<string, string>): Promise<string> =>
    page.evaluate(
      ({ url, ...init }) =>
        fetch(url, init).then(
          async each => `${each.status} ${await each.text()}`,
          () => 'blocked',
        ),
      { url: `${server}/v1/completions`, method: 'POST', headers, body },
    )
  const sdk = { 'content-type': 'application/json', authorization: `Bearer ${KEY}`, 'x-stainless-lang': 'js' }

  await page.goto(other)
  t.deepEqual([await post(open, sdk), await post(open, {}), await post(keyed, sdk)], Array(3).fill('blocked'))
  t.notRegex(
    await (await fetch(`${open}/metrics`)).text(),
    /requests_total\{/,
    'a POST without a preflight is not computed',
  )

  await page.goto(listed)
  for (const server of [open, keyed]) t.regex(await post(server, sdk), /^200 .*é.*"stop".*\[DONE\]/s)
  t.regex(await post(keyed, { ...sdk, authorization: 'Bearer wrong' }), /^401 /)
})
