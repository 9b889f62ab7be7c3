import type { Connection, IdentifyResult } from '@libp2p/interface'
import * as z from 'zod'
import { discard } from '../../core/debug-log.ts'
import { randomId } from '../../core/math/random.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { systemClock } from '../../core/time/clock.ts'
import type { Problems } from '../problems.ts'
import { Quota } from '../quota.ts'
import { answer, askOn, inTime, request } from '../request.ts'
import type { Transport } from '../transport.ts'
import type { MurmurNode } from './node.ts'
import { openChannel } from './stream.ts'

const Request = z.object({ duplicate: z.boolean() })
const Response = z.object({ instance: z.string().max(64) })

/** Asks which process is behind a connection, with one request and one response in JSON. */
const PROTOCOL = declareProtocol({
  id: '/murmuration/instance/1.0.0',
  schemas: { question: Request, answer: Response },
  deadlineMs: 10_000,
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

const CHECKS = { most: 6, ms: 60_000 }

const REMEDY = 'Stop the copy, run `murmur identity --rotate <its directory>`, and start it again'

interface Components {
  node: MurmurNode
  /** The node behind its admission gate. */
  transport: Transport
  problems: Problems
}

/**
 * Finds processes that share an identity. They cannot connect to each other, so a peer or relay with two connections to one id asks on
 * each which process is there, and tells both. Anybody could claim that, so it leads only to a warning.
 */
export async function watchForDuplicates(
  { node, transport, problems }: Components,
  signal: AbortSignal,
): Promise<void> {
  const instance = randomId()
  await answer({ transport, clock: systemClock }, PROTOCOL, ({ duplicate }) => {
    if (duplicate) {
      const found = 'Another running peer has the same identity, so only one of the two takes part'
      problems.report('duplicate-identity', `${found}: one run directory is a duplicate of the other. ${REMEDY}`)
    }
    return { instance }
  })
  const check = async (pair: readonly Connection[], peer: string): Promise<void> => {
    const askBoth = (duplicate: boolean): Promise<string[]> =>
      Promise.all(pair.map(each => ask(each, duplicate, signal)))
    const [first, second] = await askBoth(false)
    if (first === second) return
    problems.report(
      'duplicate-peer',
      `Two running peers have the identity ${peer}, from a duplicate run directory. ${REMEDY}`,
    )
    await askBoth(true)
  }
  const checks = new Quota(systemClock, CHECKS)
  const onIdentify = ({ detail: { connection, peerId, protocols } }: CustomEvent<IdentifyResult>): void => {
    const other = node.getConnections(peerId).find(each => each !== connection)
    if (!other || !protocols.includes(PROTOCOL.id) || !checks.admits(String(peerId))) return
    check([other, connection], String(peerId)).catch(discard('checking for duplicates')) // after a restart, the older connection is dead
  }
  node.addEventListener('peer:identify', onIdentify, { signal })
}

function ask(connection: Connection, duplicate: boolean, signal: AbortSignal): Promise<string> {
  return inTime(systemClock, PROTOCOL, String(connection.remotePeer), signal, until =>
    request(
      openChannel(connection, PROTOCOL.id, until),
      async channel => (await askOn(channel, PROTOCOL, { duplicate }, until)).instance,
    ),
  )
}
