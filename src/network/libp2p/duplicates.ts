import type { Connection, IdentifyResult } from '@libp2p/interface'
import * as z from 'zod'
import { systemClock } from '../../core/clock.ts'
import { withDeadline } from '../../core/deadline.ts'
import { randomId } from '../../core/random-id.ts'
import { receiveMessage, sendMessage } from '../messages.ts'
import type { Problems } from '../problems.ts'
import { Quota } from '../quota.ts'
import { request } from '../request.ts'
import type { Transport } from '../transport.ts'
import type { MurmurNode } from './node.ts'
import { openChannel } from './stream.ts'

/** One request and one response, both JSON. */
const PROTOCOL = '/murmuration/instance/1.0.0'
const Request = z.object({ duplicate: z.boolean() })
const Response = z.object({ instance: z.string().max(64) })

const REQUEST_MS = 10_000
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
  await transport.handle(PROTOCOL, (channel, over) =>
    withDeadline(systemClock, REQUEST_MS, 'A check for duplicates', over, async until => {
      if ((await receiveMessage(channel, Request, until)).duplicate) {
        const found = 'Another running peer has the same identity, so only one of the two takes part'
        problems.report('duplicate-identity', `${found}: one run directory is a duplicate of the other. ${REMEDY}`)
      }
      await sendMessage(channel, { instance }, until)
    }),
  )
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
    if (!other || !protocols.includes(PROTOCOL) || !checks.admits(String(peerId))) return
    check([other, connection], String(peerId)).catch(() => {}) // after a restart, the older connection is dead
  }
  node.addEventListener('peer:identify', onIdentify, { signal })
}

function ask(connection: Connection, duplicate: boolean, signal: AbortSignal): Promise<string> {
  return withDeadline(systemClock, REQUEST_MS, 'A check for duplicates', signal, until =>
    request(openChannel(connection, PROTOCOL, until), async channel => {
      await sendMessage(channel, { duplicate }, until)
      return (await receiveMessage(channel, Response, until)).instance
    }),
  )
}
