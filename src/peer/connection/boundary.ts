import { MurmurError } from '../../core/errors.ts'
import { findProtocol, findTopic } from '../../core/mesh/protocols.ts'
import { deriveTransport } from '../../network/derived-transport.ts'
import type { Transport } from '../../network/transport.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/**
 * Returns the transport that a site of this run may use. A run with secure aggregation neither answers nor opens a
 * protocol unless its declaration allows that, so a new protocol leaks nothing by default. Nor does it use a topic
 * whose declaration refuses it.
 */
export function confined(transport: Transport, run: RunSpecification): Transport {
  if (!runFeatures(run).secure) return transport
  const isAllowed = (protocol: string): boolean => findProtocol(protocol)?.inSecureRun === 'allowed'
  const isTopicAllowed = (topic: string): boolean => findTopic(topic)?.inSecureRun !== 'refused'
  const refusal = (id: string) =>
    new MurmurError({ code: 'PROTOCOL_MISMATCH', message: `A secure run does not use ${id}` })
  return deriveTransport(transport, {
    async handle(protocol, handler) {
      if (isAllowed(protocol)) await transport.handle(protocol, handler)
    },
    async open(peer, protocol, ...rest) {
      if (isAllowed(protocol)) return await transport.open(peer, protocol, ...rest)
      throw refusal(protocol)
    },
    subscribe: (topic, validate) => (isTopicAllowed(topic) ? transport.subscribe(topic, validate) : Promise.resolve()),
    publish: (topic, data) => (isTopicAllowed(topic) ? transport.publish(topic, data) : Promise.reject(refusal(topic))),
  })
}

/**
 * Refuses, in a secure run, the options that would show the site's current model to others.
 * @param options the values of those options, by flag
 * @throws MurmurError `USAGE`
 */
export function refuseExposure(run: RunSpecification, options: Record<string, unknown>): void {
  const flag = Object.keys(options).find(name => options[name] !== undefined)
  if (!flag || !runFeatures(run).secure) return
  const message = `${flag} shows this site's own model to others, which secure aggregation is meant to prevent: leave it out`
  throw new MurmurError({ code: 'USAGE', message })
}
