import { startThread } from '../../../core/thread.ts'
import type { Graph } from '../graph.ts'
import type { Bindings, Session, SessionInit } from '../session.ts'

export interface ThreadSessionData {
  graph: Graph
  bound: Bindings
  init: SessionInit
}

/**
 * Opens a session in a thread of its own, because a run blocks the thread that calls it. It takes one run at a time.
 * @param bound views of shared memory, within its first 4 GiB
 */
export async function openThreadSession(graph: Graph, bound: Bindings, init: SessionInit): Promise<Session> {
  const data: ThreadSessionData = { graph, bound, init }
  const thread = startThread<Bindings, Bindings>('session', import.meta.url, data)
  let awaited = Promise.withResolvers<Bindings>()
  let failure: Error | undefined
  thread.onMessage(outputs => awaited.resolve(outputs))
  void thread.ended.then(({ how, cause }) => {
    failure = new Error(`The thread of a session ${how}`, { cause })
    awaited.reject(failure)
  })
  /** The thread keeps the process alive only while somebody waits for it. */
  const answer = () => thread.keepingAlive(awaited.promise)
  await answer()
  return {
    async run(feeds) {
      if (failure) throw failure
      awaited = Promise.withResolvers()
      thread.postMessage(feeds)
      return await answer()
    },
    async release() {
      // To end a thread in the middle of a run would abort the process. That run's caller gets its failure.
      await awaited.promise.catch(() => {})
      await thread.terminate()
    },
  }
}
