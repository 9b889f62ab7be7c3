import { sha256Of } from '../../core/bytes/sha256.ts'
import { type Lease, Leases } from './leases.ts'
import { type NativeSession, type NativeSessionInit, openNativeSession, type Runtime } from './runtime.ts'

export type SessionLease = Lease<NativeSession>

const sessions = new Leases<NativeSession>(native => native.release())

/**
 * Compiles a model, or reuses the session of another caller for the same bytes and options, so that a thousand replicas of one
 * model need only one graph.
 * @throws MurmurError `BACKEND_UNAVAILABLE`
 */
export function leaseSession(runtime: Runtime, model: Uint8Array, init: NativeSessionInit): Promise<SessionLease> {
  return sessions.lease(`${sha256Of(model)} ${JSON.stringify(init)}`, () => openNativeSession(runtime, model, init))
}
