import { declareProtocol } from '../../core/protocols.ts'
import { deriveTransport } from '../../network/derived-transport.ts'
import type { Transport } from '../../network/transport.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { rulesOf } from '../member/rules.ts'
import { STATE_PROTOCOL } from '../transfer/state-protocol.ts'

/**
 * The messages of `STATE_PROTOCOL` under a higher version, for sparse and secure runs. Releases with sparse/1.0.0 or
 * secure/1.0.0 cannot follow the model that they would get, and overlook a version conflict in those protocols. A
 * conflict in this one makes them ask for an upgrade.
 */
const SPARSE_STATE_PROTOCOL = declareProtocol({ ...STATE_PROTOCOL, id: '/murmuration/state/3.0.0' })

/**
 * Returns a transport that serves and fetches parameters under `SPARSE_STATE_PROTOCOL` if the run is sparse or secure,
 * and otherwise the given one.
 */
export function withSparseState(transport: Transport, { averaging }: RunSpecification): Transport {
  const { isReplicated, isMasked } = rulesOf({ averaging })
  if (!isReplicated && !isMasked) return transport
  const raised = (protocol: string): string => (protocol === STATE_PROTOCOL.id ? SPARSE_STATE_PROTOCOL.id : protocol)
  return deriveTransport(transport, {
    handle: (protocol, handler) => transport.handle(raised(protocol), handler),
    open: (peer, protocol, ...rest) => transport.open(peer, raised(protocol), ...rest),
  })
}
