import { runThread } from '../../../core/threads/thread.ts'
import { type CallPort, ThreadCalls } from '../../../core/threads/thread-calls.ts'
import { openSession } from '../open-session.ts'
import type { Session } from '../session.ts'
import type { SessionCalls } from './thread-session.ts'

/** Entry point of the thread of `openThreadSession`. */
runThread(async (port: CallPort) => {
  let session: Session
  new ThreadCalls(port, { code: 'BACKEND_UNAVAILABLE' }).serve<SessionCalls>({
    async open(...args) {
      session = await openSession(...args)
    },
    run: feeds => session.run(feeds),
  })
})
