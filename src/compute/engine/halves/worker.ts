import { runThread } from '../../../core/thread.ts'
import { openSession } from '../open-session.ts'
import type { Bindings } from '../session.ts'
import type { ThreadSessionData } from './thread-session.ts'

// The thread of `openThreadSession`. It answers once when its graph is compiled, and then once for each run. A failure ends it.
runThread<ThreadSessionData, Bindings, Bindings>(async (port, { graph, bound, init }) => {
  const session = await openSession(graph, bound, init)
  port.onMessage(async feeds => port.postMessage(await session.run(feeds)))
  port.postMessage({})
})
