import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { random } from '../../src/core/math/random.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import { LinkProxy } from '../../src/tasks/chaos/link-proxy.ts'
import { NamespaceSites } from '../../src/tasks/chaos/own-network.ts'
import { ShapedLinks } from '../../src/tasks/chaos/shaped-links.ts'

// Runs in a network of its own. Process `a` writes to `b`, which answers with the same; prints who called, and what `a` heard while
// each direction was cut, and afterwards.

const folder = await mkdtemp(join(tmpdir(), 'murmur-sites-'))
const sites = new NamespaceSites(join(folder, 'namespaces'))
const links = new ShapedLinks({ clock: systemClock, random: random(0) })
const callers: (string | undefined)[] = []
const callerOf: NamespaceSites['callerOf'] = async socket => {
  const caller = await sites.callerOf(socket)
  callers.push(caller)
  return caller
}
const proxy = await LinkProxy.open({ links, sites: { ofProxy: name => sites.ofProxy(name), callerOf } }, 'b')

async function run(name: string, script: (place: { host: string; port: number }) => string) {
  const { launcher, ...place } = await sites.ofProcess(name)
  const [program, ...args] = [...launcher, process.execPath, '--eval', script(place)]
  return { place, child: spawn(program!, args, { stdio: ['pipe', 'pipe', 'inherit'] }) }
}

const echo = await run(
  'b',
  ({ host, port }) =>
    `require('net').createServer(s => s.pipe(s)).listen(${port}, '${host}', () => console.log('listening'))`,
)
await once(echo.child.stdout, 'data')
proxy.target = echo.place
const { host, port } = proxy.place
const { child } = await run(
  'a',
  () => `const s = require('net').connect(${port}, '${host}'); process.stdin.pipe(s); s.pipe(process.stdout)`,
)
const heard = async () => String((await once(child.stdout, 'data'))[0])

child.stdin.write('one')
const results = [await heard()]
for (const [from, to] of [
  ['a', 'b'],
  ['b', 'a'],
] as const) {
  sites.cut(from, to)
  const answer = heard()
  child.stdin.write(`${from} to ${to}`)
  results.push(await Promise.race([answer, systemClock.sleep(500).then(() => 'silence')]))
  sites.mend(from, to)
  results.push(await answer)
}
process.stdout.write(JSON.stringify({ callers, results }))
for (const process of [child, echo.child]) process.kill()
proxy.close()
execFileSync('umount', [join(folder, 'namespaces', 'a'), join(folder, 'namespaces', 'b')])
await rm(folder, { recursive: true })
