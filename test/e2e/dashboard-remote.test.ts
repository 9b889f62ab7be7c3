import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import type { Browser } from 'playwright-core'
import { findChromium, launchChromium, watchedPage } from '../support/browser.ts'
import { folderWith } from '../support/data-files.ts'
import { GrowingRun } from '../support/growing-run.ts'
import { createHosts, type Hosts, withHosts } from '../support/hosts.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { needs } from '../support/prerequisites.ts'

/** The dashboard runs on one host of hosts.sh, a TLS proxy on another, and the browser in a home behind a router. */

const chromium = findChromium()
const [DASHBOARD, PROXY] = ['198.51.100.11:8787', '198.51.100.1']
const MAIL = 'https://mail.example.org/'

const hasPrograms = chromium !== undefined && existsSync('/usr/sbin/nginx')
const declare = hasPrograms || process.getuid?.() !== 0 ? withHosts : needs("needs Chromium and Debian's nginx")

async function startProxy(hosts: Hosts, folder: string): Promise<void> {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(name => `${name}_temp_path temp;`)
  const settings = `user root; pid nginx.pid; events {}
    http {
      access_log off; ${temporary.join(' ')}
      server {
        listen 443 ssl; ssl_certificate server.pem; ssl_certificate_key server.key;
        location / { proxy_pass http://${DASHBOARD}; proxy_set_header X-Forwarded-Proto https; }
      }
    }`
  writeFileSync(join(folder, 'nginx.conf'), settings)
  const run = (command: string) => hosts.run('on', 'boot', 'env', '-C', folder, 'sh', '-c', command)
  await run('openssl req -x509 -newkey rsa:2048 -nodes -keyout server.key -out server.pem -subj /CN=proxy')
  await run('nginx -p "$PWD" -c nginx.conf -e error.log')
}

async function browserAtHome(t: ExecutionContext, hosts: Hosts, folder: string): Promise<Browser> {
  const starter = join(folder, 'chromium')
  const command = [...hosts.on('a'), chromium].map(word => `'${word}'`).join(' ')
  writeFileSync(starter, `#!/bin/sh\nexec ${command} --no-proxy-server "$@"\n`, { mode: 0o755 })
  const browser = await launchChromium(starter)
  t.teardown(() => browser.close())
  return browser
}

declare('a link in webmail opens a live dashboard of another host, directly and through a TLS proxy', async t => {
  const [hosts, folder] = [await createHosts(t), folderWith({})]
  // The records lie in the future, so the run is live however slow the machine is.
  const run = new GrowingRun(join(folder, 'run'), { time: Date.now() + 3_600_000 }).start().train(10)
  const args = ['dashboard', join(folder, 'run'), '--host', '0.0.0.0', '--port', '8787']
  const { url } = await spawnMurmur(t, args, { via: hosts.on('u1') }).object(({ type }) => type === 'dashboard')
  await startProxy(hosts, folder)
  const browser = await browserAtHome(t, hosts, folder)
  for (const [i, origin] of [`http://${DASHBOARD}`, `https://${PROXY}`].entries()) {
    const { page, faults, close } = await watchedPage(browser, origin, { ignoreHTTPSErrors: true })
    await page.getByRole('heading', { name: 'This page needs a key' }).waitFor()
    const body = `<a href="${origin}/${new URL(url as string).search}#peer=ben">Look</a>`
    await page.route(MAIL, route => route.fulfill({ contentType: 'text/html', body }))
    await page.goto(MAIL)
    await page.getByRole('link').click()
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
})
