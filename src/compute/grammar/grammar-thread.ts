import { errorFromData } from '../../core/errors.ts'
import { startThread, type Thread } from '../../core/thread.ts'
import type { GrammarReply, GrammarRequest, Vocabulary } from './worker-protocol.ts'

/** XGrammar in a thread of its own, since compiling blocks and can only be stopped with the thread. Takes one request at a time. */
export class GrammarThread {
  readonly vocabulary: Vocabulary
  /**
   * Whether the thread can take a request. It cannot while it works on one, or after XGrammar failed, which leaves its
   * memory in an unknown state.
   */
  isReusable = true
  readonly #thread: Thread<GrammarRequest, GrammarReply>
  #reply: PromiseWithResolvers<GrammarReply> | undefined

  constructor(vocabulary: Vocabulary) {
    this.vocabulary = vocabulary
    this.#thread = startThread('grammar', import.meta.url, vocabulary)
    this.#thread.onMessage(reply => this.#reply?.resolve(reply))
    void this.#thread.ended.then(({ how, cause }) =>
      this.#reply?.reject(new Error(`The grammar thread ${how}`, { cause })),
    )
  }

  /**
   * Sends a request, and resolves once the next mask is published. Call it only while `isReusable`.
   * @throws MurmurError `USAGE` for a schema that cannot be enforced
   */
  async ask(request: GrammarRequest): Promise<void> {
    this.isReusable = false
    this.#reply = Promise.withResolvers()
    this.#thread.postMessage(request)
    const { error } = await this.#thread.keepingAlive(this.#reply.promise)
    this.isReusable = !error || error.code === 'USAGE'
    if (error) throw errorFromData(error)
  }

  close(): Promise<void> {
    return this.#thread.terminate()
  }
}
