import { messageOf } from '../../../core/errors.ts'
import { startThread, type ThreadEnd } from '../../../core/threads/thread.ts'
import { type CalledThread, ThreadCalls } from '../../../core/threads/thread-calls.ts'
import type { Graph } from '../graph.ts'
import type { Bindings, Session, SessionInit } from '../session.ts'

export interface SessionCalls extends Pick<Session, 'run'> {
  open(graph: Graph, bound: Bindings, init: SessionInit): Promise<void>
}

/**
 * Opens a session in a thread of its own, because a run blocks the thread that calls it. It takes one run at a time,
 * and a failure ends it.
 * @param bound views of shared memory, within its first 4 GiB
 */
export async function openThreadSession(graph: Graph, bound: Bindings, init: SessionInit): Promise<Session> {
  const thread: CalledThread = startThread('session', import.meta.url, undefined)
  const endError = ({ how, cause }: ThreadEnd): Error => new Error(`The thread of a session ${how}`, { cause })
  const calls = new ThreadCalls<SessionCalls>(thread, { code: 'BACKEND_UNAVAILABLE', endError })
  /** The thread keeps the process alive only while somebody waits for it. */
  const answer = <T>(call: Promise<T>): Promise<T> =>
    thread.keepingAlive(call).catch(async cause => {
      if (!calls.isOpen) throw cause
      const failure = endError({ how: `failed: ${messageOf(cause)}`, cause })
      calls.fail(failure)
      await thread.terminate()
      throw failure
    })
  await answer(calls.call('open', graph, bound, init))
  return { run: feeds => answer(calls.call('run', feeds)), release: () => calls.idle().then(thread.terminate) }
}
