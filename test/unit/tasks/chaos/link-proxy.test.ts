import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { Callers } from '../../../../src/tasks/chaos/callers.ts'
import { LinkProxy } from '../../../../src/tasks/chaos/link-proxy.ts'
import { ShapedLinks } from '../../../../src/tasks/chaos/shaped-links.ts'
import { LoopbackSites } from '../../../../src/tasks/chaos/sites.ts'

/** A process `b` that answers every piece of data with the same, behind its proxy, and a connection of `a` to it. */
async function echo(t: ExecutionContext): Promise<{ links: ShapedLinks; socket: Socket }> {
  const server = createServer(socket => socket.pipe(socket)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const links = new ShapedLinks({ clock: systemClock, random: random(0) })
  const callers = new Callers(systemClock)
  const sites = new LoopbackSites({ links, callers, random: random(0) })
  const proxy = await LinkProxy.open({ links, sites }, 'b')
  proxy.target.port = (server.address() as AddressInfo).port
  const socket = connect(proxy.place)
  t.teardown(() => {
    socket.destroy()
    proxy.close()
    server.close()
  })
  await once(socket, 'connect')
  callers.announce(socket.localPort!, 'a')
  return { links, socket }
}

const answer = async (socket: Socket) => String((await once(socket, 'data'))[0])

test('a proxy forwards both ways, and ends with the process behind it', async t => {
  const { socket } = await echo(t)
  socket.write('one')
  t.is(await answer(socket), 'one')
  socket.end()
  await once(socket, 'close')
  t.pass()
})

test('what is sent over a cut link arrives when it is mended, in order', async t => {
  for (const [from, to] of [
    ['a', 'b'],
    ['b', 'a'],
  ] as const) {
    const { links, socket } = await echo(t)
    links.cut(from, to)
    socket.write('one')
    const silence = systemClock.sleep(200).then(() => 'silence')
    const answered = answer(socket)
    t.is(await Promise.race([answered, silence]), 'silence')
    links.mend(from, to)
    t.is(await answered, 'one')
  }
})

test('a slow link delays each piece of data', async t => {
  const { links, socket } = await echo(t)
  links.slow('a', { latency: 100, rate: 1000, loss: 0 })
  const begun = performance.now()
  socket.write('one')
  t.is(await answer(socket), 'one')
  t.true(performance.now() - begun >= 195) // there and back
})
