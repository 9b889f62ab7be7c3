import type { Transport } from '../../network/transport.ts'

/** A page logs no requests, which keeps its download small. */
export const withDebugLog = (transport: Transport): Transport => transport
