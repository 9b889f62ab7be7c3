import { once } from 'node:events'
import { createServer } from 'node:net'
import { MurmurError } from '../../core/errors.ts'
import type { Random } from '../../core/math/random.ts'

/** This range lies below the ports of outgoing connections, one of which could take a peer's port while it is down. */
const PORTS = { first: 20_000, count: 12_000 }
const ATTEMPTS = 100

/** A port of the loopback interface on which nobody listens. */
export async function freePort(random: Random): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const port = PORTS.first + random.integer(PORTS.count)
    const server = createServer().listen(port, '127.0.0.1')
    const isFree = await once(server, 'listening').then(
      () => true,
      () => false,
    )
    if (!isFree) continue
    await new Promise(resolve => server.close(resolve))
    return port
  }
  throw new MurmurError({ code: 'PORT_IN_USE', message: `Found no free port in ${ATTEMPTS} attempts` })
}
