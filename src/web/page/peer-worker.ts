import type { DirectMessage } from '../api/direct-protocol.ts'
import type { PageMessage, PeerMessage } from '../api/page-protocol.ts'
import { openDirectConnection } from './direct-connection.ts'

/** The worker that runs this page's peer. */
export interface PeerWorker {
  tell(message: PageMessage): void
}

/** Starts the worker. @param hear receives its messages, and a failure if it does not load or breaks */
export function startPeerWorker(hear: (message: PeerMessage) => void): PeerWorker {
  const worker = new Worker('/peer.js', { type: 'module', name: 'peer' })
  worker.addEventListener('message', ({ data }: MessageEvent<PeerMessage | DirectMessage>) => {
    if (data.type === 'connect') openDirectConnection(data)
    else hear(data)
  })
  worker.addEventListener('error', ({ message = 'it did not load' }) => {
    hear({ type: 'failed', error: { code: 'TRAINER_FAILED', message, details: {} } })
  })
  return { tell: message => worker.postMessage(message) }
}
