import { debug, describeFailure, discard } from '../core/debug-log.ts'
import { findProtocol, findTopic } from '../core/mesh/protocols.ts'
import type { Clock } from '../core/time/clock.ts'
import { deriveTransport } from './derived-transport.ts'
import { ProtocolBytes } from './protocol-bytes.ts'
import type { Transport } from './transport.ts'
import { watchStreams } from './watch-streams.ts'

const TRAFFIC_EVERY_MS = 10_000

/** Numbers the streams of this process, so that a reader can match their beginnings and ends. */
let streams = 0

/**
 * The byte counts of each transport. A node is wrapped for its own services and again for its user, and both add to one
 * count.
 */
const counts = new WeakMap<Transport, ProtocolBytes>()

/**
 * Wraps a transport so that it writes its connections, requests, topics and traffic to the debug log. If these areas
 * are off, it returns the transport itself.
 */
export function withDebugLog(given: Transport, clock: Clock): Transport {
  if (!debug.connection && !debug.request && !debug.topic && !debug.traffic) return given
  const bytes = counts.get(given) ?? new ProtocolBytes()
  counts.set(given, bytes)
  const transport = logTopics(logRequests(bytes.watch(given), clock), bytes)
  const stopped = new AbortController()
  const logTraffic = (): void => {
    for (const [name, { bytesSent, bytesReceived }] of bytes.totals())
      debug.traffic?.('%s: sent %d B, received %d B', name, bytesSent, bytesReceived)
  }
  const logRepeatedly = async (): Promise<never> => {
    for (; ; logTraffic()) await clock.sleep(TRAFFIC_EVERY_MS, stopped.signal, { ref: false })
  }
  return deriveTransport(transport, {
    start() {
      debug.connection?.('starting as %s', given.id)
      const unwatch = given.watch(({ peer, connected }) =>
        debug.connection?.(
          '%s %s',
          peer,
          connected ? `connected, ${given.pathTo?.(peer) ?? 'direct'}` : 'disconnected',
        ),
      )
      stopped.signal.addEventListener('abort', unwatch)
      logRepeatedly().catch(discard('logging traffic'))
      return given.start()
    },
    stop() {
      if (!stopped.signal.aborted) logTraffic()
      stopped.abort()
      return given.stop()
    },
    dial(address, signal) {
      const dialling = given.dial(address, signal)
      // A mistyped address may still hold the invitation's secret.
      const peer = /\/p2p\/(12D3KooW\w{44})$/.exec(address)?.[1] ?? 'an address'
      dialling.catch(error => debug.connection?.('dialling %s: %s', peer, describeFailure(error)))
      return dialling
    },
  })
}

function logRequests(transport: Transport, clock: Clock): Transport {
  return watchStreams(transport, (id, role, peer) => {
    // Another peer may have named this one, with control characters.
    const partner = `${role === 'initiator' ? 'to' : 'from'} ${peer.replace(/[^\w-]/g, '?')}`
    const [stream, begun] = [`#${++streams} ${findProtocol(id)?.name ?? id} ${partner}`, clock.now()]
    debug.request?.('%s begins', stream)
    return {
      onEnd(channel, failure) {
        const [outcome, ms] = [failure ? describeFailure(failure.error) : 'ok', Math.round(clock.now() - begun)]
        const { bytesSent = 0, bytesReceived = 0 } = channel ?? {}
        debug.request?.('%s ends: %s, %d ms, sent %d B, received %d B', stream, outcome, ms, bytesSent, bytesReceived)
      },
    }
  })
}

function logTopics(transport: Transport, bytes: ProtocolBytes): Transport {
  const nameOf = (topic: string): string => `${findTopic(topic)?.name ?? 'undeclared'} topic`
  return deriveTransport(transport, {
    publish(topic, data) {
      const [name, { length }] = [nameOf(topic), data]
      const publishing = transport.publish(topic, data)
      publishing.then(
        () => {
          bytes.add(name, { bytesSent: length, bytesReceived: 0 })
          debug.topic?.('%s: published %d B', name, length)
        },
        error => debug.topic?.('%s: %s', name, describeFailure(error)),
      )
      return publishing
    },
    subscribe: (topic, validate) =>
      transport.subscribe(topic, (peer, data) => {
        const [name, verdict] = [nameOf(topic), validate(peer, data)]
        bytes.add(name, { bytesSent: 0, bytesReceived: data.length })
        debug.topic?.('%s: %d B from %s, %s', name, data.length, peer, verdict)
        return verdict
      }),
  })
}
