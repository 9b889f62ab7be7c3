import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import test from 'ava'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { chooseGguf } from '../../../../src/pretrained/hub/choose-files.ts'
import { downloadModel } from '../../../../src/pretrained/hub/download-model.ts'
import { parseHubName } from '../../../../src/pretrained/hub/hub-name.ts'
import { hubRequest } from '../../../../src/pretrained/hub/hub-request.ts'
import { hubSettings } from '../../../../src/pretrained/hub/hub-settings.ts'
import { fileWith } from '../../../support/data-files.ts'
import { listen } from '../../../support/mock-hub.ts'
import { mockProxy, tlsFront } from '../../../support/mock-proxy.ts'
import { processFolder } from '../../../support/tiny-text.ts'

const { signal } = new AbortController()
const HF_HOME = processFolder()
const MODEL = parseHubName('acme/tiny')!

async function get(env: NodeJS.ProcessEnv, more: object = {}): Promise<string> {
  return await text(await hubRequest({ ...(await hubSettings({ HF_HOME, ...env })), ...more }, 'file', {}, signal))
}

test('ALL_PROXY without a scheme and a private authority lead to a Hub that only the proxy can resolve', async t => {
  const origin = await listen(t, ({ headers }, response) =>
    response.end(headers['proxy-authorization'] ?? headers.host),
  )
  const { port, cert } = await tlsFront(t, 'hub.test', Number(new URL(origin).port))
  const env = {
    HF_HOME,
    HF_ENDPOINT: `https://hub.test:${port}`,
    ALL_PROXY: `me:s3cret@127.0.0.1:${(await mockProxy(t)).port}`,
  }
  t.is(await get({ ...env, SSL_CERT_FILE: fileWith('ca.pem', cert) }), `hub.test:${port}`)
  await t.throwsAsync(downloadModel(MODEL, { signal, env }), { message: /not trusted.*SSL_CERT_FILE/ })
})

test('a rate limit is waited out as the headers ask, but not for ever', async t => {
  const limits: Record<string, string>[] = [{ ratelimit: '"api";r=0;t=55' }, { 'retry-after': '7' }, {}]
  const HF_ENDPOINT = await listen(t, (_, response) =>
    response.writeHead(limits.length > 0 ? 429 : 200, limits.shift()).end('content'),
  )
  const waits: number[] = []
  const clock = { ...systemClock, sleep: async (ms: number) => void waits.push(ms) }
  t.is(await get({ HF_ENDPOINT }, { clock }), 'content')
  t.deepEqual(waits, [56_000, 8000, 41_000])
  limits.push(...Array(6).fill({}))
  await t.throwsAsync(downloadModel(MODEL, { signal, env: { HF_HOME, HF_ENDPOINT } }, clock), {
    message: /429.*set HF_TOKEN/,
  })
})

test('an expired browser login is renewed once, and saved for Python', async t => {
  const HF_TOKEN_PATH = fileWith('token', 'old\n')
  const store = join(dirname(HF_TOKEN_PATH), 'stored_tokens')
  const logins = '[work]\nhf_token = other\n\n[web]\nhf_token = old\nrefresh_token = first\nexpires_at = 1000\n\n'
  writeFileSync(store, logins)
  const valid = new Set<string | null>(['first'])
  const HF_ENDPOINT = await listen(t, async (request, response) => {
    if (request.url !== '/oauth/token') return response.end(request.headers.authorization)
    const isValid = valid.delete(new URLSearchParams(await text(request)).get('refresh_token'))
    return response
      .writeHead(isValid ? 200 : 400)
      .end('{"access_token":"new","refresh_token":"second","expires_in":86400}')
  })
  const env = { HF_ENDPOINT, HF_TOKEN_PATH }
  t.deepEqual([await get(env), await get(env)], ['Bearer new', 'Bearer new'])
  t.regex(
    readFileSync(store, 'utf8'),
    /= other\n\n\[web\]\nhf_token = new\nrefresh_token = second\nexpires_at = \d{10}\n/,
  )

  writeFileSync(store, logins.replace('old', 'new'))
  const warnings: string[] = []
  await get(env, { onWarning: (message: string) => warnings.push(message) })
  t.regex(warnings.join(), /HTTP 400.*hf auth login/)
})

test('HF_PROFILE selects a stored login before any other token, and renews only that', async t => {
  const HF_TOKEN_PATH = fileWith('token', 'private')
  const store = join(dirname(HF_TOKEN_PATH), 'stored_tokens')
  const expired = '[oauth-old]\nhf_token = old\nrefresh_token = first\nexpires_at = 1000\n'
  writeFileSync(store, `[oauth-private]\nhf_token = private\n\n[oauth-work]\nhf_token = work\n\n${expired}`)
  const HF_ENDPOINT = await listen(t, ({ url, headers }, response) =>
    response.end(url === '/oauth/token' ? '{"access_token":"new"}' : headers.authorization),
  )
  const warnings: string[] = []
  const onWarning = (message: string) => warnings.push(message)
  const sent = (HF_PROFILE: string) => get({ HF_ENDPOINT, HF_TOKEN_PATH, HF_TOKEN: 'given', HF_PROFILE }, { onWarning })
  t.deepEqual(
    [await sent(''), await sent('work'), await sent('old'), await sent('wrok')],
    ['Bearer given', 'Bearer work', 'Bearer new', ''],
  )
  t.regex(warnings.join('\n'), /^HF_PROFILE is wrok, .* choose one of private, work, old$/)
  t.is(readFileSync(HF_TOKEN_PATH, 'utf8'), 'private')
  t.regex(readFileSync(store, 'utf8'), /= work\n\n\[oauth-old\]\nhf_token = new\n/)
})

test('vision projectors are not models', t => {
  const paths = ['mmproj-F16.gguf', 'tiny.mmproj-f16.gguf', 'tiny-F16.gguf']
  for (const file of [undefined, 'F16']) t.is(chooseGguf({ ...MODEL, file }, paths), 'tiny-F16.gguf')
})
