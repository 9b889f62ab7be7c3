import { MurmurError, messageOf } from '../../core/errors.ts'
import { ConnectError } from '../../core/outbound/connect-error.ts'

/** Converts a failure to listen into a one-line error. libp2p reports all addresses in one long text. */
export function listenFailure(addresses: readonly string[], error: unknown): unknown {
  const text = textOf(error)
  const reason = /EADDRINUSE/.test(text)
    ? 'is already in use'
    : /EADDRNOTAVAIL/.test(text)
      ? 'is not an address of this machine'
      : /EACCES/.test(text)
        ? 'needs more privileges'
        : undefined
  if (!reason && /UnsupportedListenAddressError/.test(text)) {
    const message = `Expected TCP addresses to listen on, such as /ip4/0.0.0.0/tcp/4001, got ${addresses.join(', ')}`
    return new MurmurError({ code: 'USAGE', message, cause: error })
  }
  if (!reason) return error
  // The operating system names the one address that failed as `1.2.3.4:5`.
  const socket = /E[A-Z]+:? [a-z ]*(\S+:\d+)/.exec(text)?.[1]
  const port = socket?.split(':').at(-1)
  const address = addresses.find(each => port !== undefined && each.split('/').includes(port)) ?? addresses.join(', ')
  return new MurmurError({
    code: 'PORT_IN_USE',
    message: `The listen address ${address} ${reason}`,
    details: { address },
    cause: error,
  })
}

export const OTHER_PEER = 'another peer answered'

const OWN_PORT =
  "on this machine, that address is this peer's own: ask for an invitation with another one, which --announce sets"

const NEW_IDENTITY =
  'if it is a relay that has lost its key, restore its --identity file, or restart the founder and join with its new invitation'

/** Converts a failed dial into a one-line error that says what was tried and what happened. */
export function dialFailure(target: string, error: unknown): MurmurError {
  const { step = 'peer', remedy = dialReason(error) === OTHER_PEER ? NEW_IDENTITY : undefined } =
    failedStep(error) ?? {}
  return new MurmurError({
    code: 'PEER_UNREACHABLE',
    message: `Could not reach ${target}: ${dialReason(error)}${remedy ? `; ${remedy}` : ''}`,
    details: { address: target, reason: dialReason(error), step, ...(remedy && { remedy }) },
    cause: error,
  })
}

function failedStep(error: unknown): ConnectError | undefined {
  if (error instanceof AggregateError) return error.errors.map(failedStep).find(Boolean)
  return error instanceof ConnectError ? error : undefined
}

function dialReason(error: unknown): string {
  if (error instanceof ConnectError) return error.message
  if (error instanceof AggregateError && error.errors.length > 0) {
    return [...new Set(error.errors.map(dialReason))].join('; ')
  }
  const name = error instanceof Error ? error.name : ''
  const text = textOf(error)
  if (name === 'UnexpectedPeerError' || /match|expected peer|Payload identity/i.test(text)) {
    return OTHER_PEER
  }
  // The only addresses that a node denies are those of its own port.
  if (name === 'DialDeniedError') return OWN_PORT
  if (name === 'NoValidAddressesError' || /no valid addresses/i.test(text)) return 'its address is unknown'
  if (/NO_RESERVATION/.test(text)) return 'it is not connected to that relay'
  if (/ECONNREFUSED/.test(text)) return 'connection refused'
  if (/EHOSTUNREACH|ENETUNREACH|EADDRNOTAVAIL|EAFNOSUPPORT/.test(text)) return 'no route to that host'
  if (/ENOTFOUND|EAI_AGAIN/.test(text)) return 'no such host'
  if (/self/.test(text))
    return 'it is this peer, or has its identity from a duplicate run directory (see `murmur identity --rotate`)'
  if (name === 'TimeoutError' || name === 'AbortError' || /ETIMEDOUT|aborted|timed out/i.test(text)) {
    return 'no answer in time'
  }
  if (/ECONNRESET|EPIPE|unexpected end/i.test(text)) return 'the connection was closed during the handshake'
  return text.split('\n')[0] ?? text
}

function textOf(error: unknown): string {
  // libp2p rejects some writes with the event by which a stream closed.
  if (error instanceof Event) {
    return 'error' in error && error.error instanceof Error ? error.error.message : 'the connection was closed'
  }
  return messageOf(error)
}
