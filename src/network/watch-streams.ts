import type { Role } from '../core/mesh/protocols.ts'
import { deriveTransport } from './derived-transport.ts'
import type { Channel, PeerId, Transport } from './transport.ts'

interface StreamWatcher {
  onOpen?(channel: Channel): void
  /** Called once, when the stream has ended. A stream that could not be opened has no channel. */
  onEnd(channel: Channel | undefined, failure?: { error: unknown }): void
}

/**
 * Wraps a transport so that its streams are watched from outside. Callers get the original promises, so the order of
 * events stays the same.
 * @param watch is called as a stream begins, and returns nothing to leave it alone
 */
export function watchStreams(
  transport: Transport,
  watch: (protocol: string, role: Role, peer: PeerId) => StreamWatcher | undefined,
): Transport {
  return deriveTransport(transport, {
    open(peer, protocol, ...rest) {
      const watcher = watch(protocol, 'initiator', peer)
      const opening = transport.open(peer, protocol, ...rest)
      if (!watcher) return opening
      opening.then(
        channel => follow(channel, watcher),
        (error: unknown) => watcher.onEnd(undefined, { error }),
      )
      return opening
    },
    handle: (protocol, handler) =>
      transport.handle(protocol, (channel, signal) => {
        const watcher = watch(protocol, 'responder', channel.peer)
        if (!watcher) return handler(channel, signal)
        const end = follow(channel, watcher)
        const answering = handler(channel, signal)
        answering.then(
          () => end(),
          (error: unknown) => end({ error }),
        )
        return answering
      }),
  })
}

/** Tells the watcher when this side closes or resets the channel, or calls the returned function. */
function follow(channel: Channel, watcher: StreamWatcher): (failure?: { error: unknown }) => void {
  let hasEnded = false
  const end = (failure?: { error: unknown }): void => {
    if (!hasEnded) watcher.onEnd(channel, failure)
    hasEnded = true
  }
  const { close, abort } = channel
  channel.close = () => {
    end()
    return close.call(channel)
  }
  channel.abort = error => {
    end({ error })
    abort.call(channel, error)
  }
  watcher.onOpen?.(channel)
  return end
}
