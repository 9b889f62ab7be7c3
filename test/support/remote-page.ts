import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import type { Browser, Page } from 'playwright-core'
import { findChromium, launchChromium } from './browser.ts'
import { type Hosts, withHosts } from './hosts.ts'
import { type DeclareTest, needs } from './prerequisites.ts'

/** A page's server runs on one host of hosts.sh, a TLS proxy on another, and the browser in a home behind a router. */

const chromium = findChromium()
const hasPrograms = chromium !== undefined && existsSync('/usr/sbin/nginx')

export const withRemotePage: DeclareTest =
  hasPrograms || process.getuid?.() !== 0 ? withHosts : needs("needs Chromium and Debian's nginx")

const MAIL = 'https://mail.example.org/'

/** Starts nginx on the host `boot`. @param upstream a host and port @returns the proxy's origin */
export async function startProxy(hosts: Hosts, folder: string, upstream: string): Promise<string> {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(name => `${name}_temp_path temp;`)
  const settings = `user root; pid nginx.pid; events {}
    http {
      access_log off; ${temporary.join(' ')}
      server {
        listen 443 ssl; ssl_certificate server.pem; ssl_certificate_key server.key;
        location / {
          proxy_pass http://${upstream}; proxy_set_header X-Forwarded-Proto https;
          proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;
        }
      }
    }`
  writeFileSync(join(folder, 'nginx.conf'), settings)
  const run = (command: string) => hosts.run('on', 'boot', 'env', '-C', folder, 'sh', '-c', command)
  await run('openssl req -x509 -newkey rsa:2048 -nodes -keyout server.key -out server.pem -subj /CN=proxy')
  await run('nginx -p "$PWD" -c nginx.conf -e error.log')
  return 'https://198.51.100.1'
}

/** Starts a browser on the host `a`. */
export async function browserAtHome(t: ExecutionContext, hosts: Hosts, folder: string): Promise<Browser> {
  const starter = join(folder, 'chromium')
  const command = [...hosts.on('a'), chromium].map(word => `'${word}'`).join(' ')
  writeFileSync(starter, `#!/bin/sh\nexec ${command} --no-proxy-server "$@"\n`, { mode: 0o755 })
  const browser = await launchChromium(starter)
  t.teardown(() => browser.close())
  return browser
}

/** Clicks a link on a page of another site, which the test itself answers. */
export async function clickInMail(page: Page, link: string): Promise<void> {
  await page.route(MAIL, route => route.fulfill({ contentType: 'text/html', body: `<a href="${link}">Look</a>` }))
  await page.goto(MAIL)
  await page.unroute(MAIL)
  await page.getByRole('link').click()
}
