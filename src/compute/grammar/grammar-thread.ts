import { isErrorCode } from '../../core/errors.ts'
import { startThread } from '../../core/thread.ts'
import { type CalledThread, ThreadCalls } from '../../core/thread-calls.ts'
import type { GrammarCalls, GrammarRequest, Vocabulary } from './worker-protocol.ts'

/** XGrammar in a thread of its own, since compiling blocks and can only be stopped with the thread. Takes one request at a time. */
export class GrammarThread {
  readonly vocabulary: Vocabulary
  /**
   * Whether the thread can take a request. It cannot while it works on one, or after XGrammar failed, which leaves its
   * memory in an unknown state.
   */
  isReusable = true
  readonly #thread: CalledThread
  readonly #calls: ThreadCalls<GrammarCalls>

  constructor(vocabulary: Vocabulary) {
    this.vocabulary = vocabulary
    this.#thread = startThread('grammar', import.meta.url, vocabulary)
    this.#calls = new ThreadCalls(this.#thread, {
      code: 'BACKEND_UNAVAILABLE',
      endError: ({ how, cause }) => new Error(`The grammar thread ${how}`, { cause }),
    })
  }

  /**
   * Sends a request, and resolves once the next mask is published. Call it only while `isReusable`.
   * @throws MurmurError `USAGE` for a schema that cannot be enforced
   */
  async ask(request: GrammarRequest): Promise<void> {
    this.isReusable = false
    await this.#thread.keepingAlive(this.#calls.call('advance', request)).catch(error => {
      this.isReusable = isErrorCode(error, 'USAGE')
      throw error
    })
    this.isReusable = true
  }

  close(): Promise<void> {
    return this.#thread.terminate()
  }
}
