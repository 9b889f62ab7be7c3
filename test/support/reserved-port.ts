import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type Server } from 'node:net'

/** Below the ephemeral ports of Linux, macOS and Windows, and below those that `murmur chaos` takes. */
const FIRST = 12_000
const PAIRS = 4000
const ATTEMPTS = 100

/**
 * A free loopback port, for a server that restarts or an address that must refuse connections. An ephemeral port is no good for either:
 * once released, it may go to any other socket. The next port stays bound until this process ends, as a lock against other tests.
 */
export async function reservedPort(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const port = FIRST + 2 * randomInt(PAIRS)
    const lock = await bind(port + 1)
    lock?.unref()
    const trial = lock && (await bind(port))
    if (!trial) continue
    await once(trial.close(), 'close')
    return port
  }
  throw new Error(`Found no free port in ${ATTEMPTS} attempts`)
}

function bind(port: number): Promise<Server | undefined> {
  const server = createServer(socket => socket.destroy()).listen(port, '127.0.0.1')
  return once(server, 'listening').then(
    () => server,
    () => undefined,
  )
}
