import type { Transport } from './transport.ts'

/** Wraps a transport, with some of its methods replaced. */
export function deriveTransport(transport: Transport, changes: Partial<Omit<Transport, 'id'>>): Transport {
  return {
    id: transport.id,
    signatures: transport.signatures,
    orders: transport.orders,
    addresses: () => transport.addresses(),
    relayedAddresses: async signal => (await transport.relayedAddresses?.(signal)) ?? [],
    start: () => transport.start(),
    stop: () => transport.stop(),
    dial: (address, signal) => transport.dial(address, signal),
    learn: (peer, addresses) => transport.learn(peer, addresses),
    connected: () => transport.connected(),
    pathTo: peer => transport.pathTo?.(peer),
    open: (peer, protocol, signal, expectedBytes) => transport.open(peer, protocol, signal, expectedBytes),
    handle: (protocol, handler) => transport.handle(protocol, handler),
    publish: (topic, data) => transport.publish(topic, data),
    subscribe: (topic, validate) => transport.subscribe(topic, validate),
    unsubscribe: async topic => await transport.unsubscribe?.(topic),
    watch: listener => transport.watch(listener),
    watchProblems: listener => transport.watchProblems?.(listener) ?? (() => {}),
    ...changes,
  }
}
