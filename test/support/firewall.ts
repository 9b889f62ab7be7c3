import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { createHosts, type Hosts, withHosts } from './hosts.ts'
import type { MockHub } from './mock-hub.ts'
import { spawnMurmur } from './murmur-process.ts'
import { type DeclareTest, needs } from './prerequisites.ts'

const PROGRAMS = ['/usr/sbin/nginx', '/usr/lib/squid/security_file_certgen']

export const withFirewall: DeclareTest =
  PROGRAMS.every(existsSync) || process.getuid?.() !== 0 ? withHosts : needs("needs Debian's nginx and squid-openssl")

export interface Firewall {
  hosts: Hosts
  /** The variables of the home `a` and of the hospital `b`. */
  env: Record<'a' | 'b', Record<string, string>>
  reloadFront(): Promise<unknown>
}

/** The scene of firewall.sh, with a bootstrap node behind its nginx. */
export async function createFirewall(t: ExecutionContext, folder: string): Promise<Firewall> {
  const hosts = await createHosts(t)
  const run = (command: string): Promise<string> =>
    hosts.run('on', 'wan', 'env', '-C', folder, 'bash', join(import.meta.dirname, 'firewall.sh'), command)
  const relay = spawnMurmur(t, ['bootstrap', '--listen', '127.0.0.1:4001'], { via: hosts.on('boot'), cwd: folder })
  await Promise.all([run('up'), relay.object(() => true)])
  const unset = { https_proxy: '', HTTPS_PROXY: '', all_proxy: '', ALL_PROXY: '', no_proxy: '', NO_PROXY: '' }
  const env = {
    a: { ...unset, SSL_CERT_FILE: join(folder, 'front.pem') },
    b: { ...unset, SSL_CERT_FILE: join(folder, 'proxy.pem'), HTTPS_PROXY: (await run('proxy')).trim() },
  }
  return { hosts, env, reloadFront: () => run('reload') }
}

/** Makes the Hub reachable as https://hub.example.org. A Unix socket leads out of nginx's namespace. */
export async function publishHub(t: ExecutionContext, folder: string, hub: MockHub): Promise<string> {
  const { HF_ENDPOINT } = hub.machine()
  const server = createServer(async (request, response) => {
    const answer = await fetch(`${HF_ENDPOINT}${request.url}`)
    response.writeHead(answer.status, { link: answer.headers.get('link') ?? '' }).end(await answer.bytes())
  })
  t.teardown(() => server.close().closeAllConnections())
  await once(server.listen(join(folder, 'hub.sock')), 'listening')
  return 'https://hub.example.org'
}
