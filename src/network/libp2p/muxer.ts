import type { Stream } from '@libp2p/interface'
import { yamux } from '@libp2p/yamux'
import { SendBudget } from './send-budget.ts'

type Factory = ReturnType<ReturnType<typeof yamux>>
type Muxer = ReturnType<Factory['createStreamMuxer']>

const budgets = new WeakMap<Stream, SendBudget>()

/** The budget that a stream shares with all others of its connection; undefined under another muxer. */
export const sendBudgetOf = (stream: Stream): SendBudget | undefined => budgets.get(stream)

/** yamux with a `SendBudget` for each connection. Its own flow control opens every window to the maximum, however slow the path. */
export function pacedYamux(): Factory {
  const factory = yamux({
    // Streams may arrive before the other side has finished setting the connection up; the default, 10, then ends the connection.
    maxEarlyStreams: 256,
    // The read buffer must hold a whole window, or a paused stream is reset.
    streamOptions: { maxStreamWindowSize: 4 << 20, maxReadBufferLength: 8 << 20 },
  })()
  const create = factory.createStreamMuxer.bind(factory)
  factory.createStreamMuxer = connection => withBudget(create(connection))
  return factory
}

/** libp2p offers no way from a stream to its muxer, so streams are registered as they are made. */
function withBudget(muxer: Muxer): Muxer {
  const budget = new SendBudget(() => muxer.ping())
  const register = <S extends Stream>(stream: S): S => {
    budgets.set(stream, budget)
    return stream
  }
  const [create, accept] = [muxer.onCreateStream.bind(muxer), muxer.onRemoteStream.bind(muxer)]
  muxer.onCreateStream = () => register(create())
  muxer.onRemoteStream = stream => accept(register(stream))
  return muxer
}
