import { MurmurError } from '../../core/errors.ts'
import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import type { BlockStep, LentBlocks } from '../../core/model/lent-blocks.ts'
import { startThread, type ThreadEnd } from '../../core/threads/thread.ts'
import { type CalledThread, ThreadCalls } from '../../core/threads/thread-calls.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { DecoderCalls, DecoderPiece } from './worker-protocol.ts'

const endError = ({ how, cause }: ThreadEnd): MurmurError =>
  new MurmurError({ code: 'BACKEND_UNAVAILABLE', message: `The decoder's thread ${cause ? how : 'has ended'}`, cause })

/** A thread that only computes with a model. onnxruntime blocks it in every pass, while the caller's stays free. */
export interface ModelThread {
  calls: ThreadCalls<DecoderCalls>
  close(): Promise<void>
}

/**
 * @param pieces the pieces of the model. The next one is made when the thread has taken the one before, so that their
 * float weights need not be in memory at the same time.
 * @throws MurmurError `BACKEND_UNAVAILABLE`; the signal's reason
 */
export async function openThread(
  pieces: Iterable<DecoderPiece> | AsyncIterable<DecoderPiece>,
  signal: AbortSignal = new AbortController().signal,
): Promise<ModelThread> {
  signal.throwIfAborted()
  const thread: CalledThread = startThread('decoder', import.meta.url, undefined)
  const calls = new ThreadCalls<DecoderCalls>(thread, { code: 'BACKEND_UNAVAILABLE', endError })
  const close = async (): Promise<void> => {
    void calls.call('close')
    await calls.idle()
    calls.fail(endError({ how: 'was closed' }))
    await thread.terminate()
  }
  const elsewhere: LentBlocks[] = []
  calls.serve({ run: (index: number, step: BlockStep) => elsewhere[index]!.run(step) })
  try {
    let leavesFloats = false
    for await (const piece of pieces) {
      const sent = 'elsewhere' in piece ? { elsewhere: elsewhere.push(piece.elsewhere) - 1 } : piece
      await abortable(calls.call('take', sent), signal)
      // Weights that are read from a file leave nothing to collect, and collecting would only delay the start.
      leavesFloats = !('open' in piece && piece.open.decoder.file)
      if (leavesFloats) await abortable(calls.call('collectGarbage'), signal)
    }
    if (leavesFloats) setImmediate(collectGarbage) // By then nothing here refers to the last piece.
    return { calls, close }
  } catch (error) {
    await close()
    throw error
  }
}
