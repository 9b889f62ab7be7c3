import type { Transport } from '../../network/transport.ts'

/** A page has no audit log. */
export const withTransferEvents = (transport: Transport): Transport => transport
