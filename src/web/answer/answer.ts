import { systemClock } from '../../core/time/clock.ts'
import { type AnswerEvent, type AnswerMeter, answers } from '../../serve/answer/answers.ts'
import { chatQuestion } from '../../serve/protocol/chat-request.ts'
import { completionQuestion } from '../../serve/protocol/completion-request.ts'
import { refusalFor } from '../../serve/protocol/refusal.ts'
import type { ServedModels } from '../../serve/served-model.ts'
import type { AnswerChunk, AskModel } from '../api/answer-protocol.ts'

const questions = { '/v1/chat/completions': chatQuestion, '/v1/completions': completionQuestion }

/** A meter that does nothing, because this device collects no metrics. */
const meter: AnswerMeter = { token() {}, end() {} }

/** Answers a question as `murmur serve` does. */
export async function answer({ path, question, port }: AskModel, models: ServedModels): Promise<void> {
  const reply = (part: AnswerChunk) => port.postMessage(part)
  const stop = new AbortController()
  port.onmessage = () => stop.abort()
  const [seed] = crypto.getRandomValues(new Uint32Array(1)) as unknown as [number]
  try {
    const asked = questions[path](question, models)
    const events = answers({ clock: systemClock, meter }, { question: asked, seed, longest: Infinity }, stop.signal)
    for await (const event of events) reply({ piece: pieceOf(event) })
    reply(null)
  } catch (error) {
    const { status, code, message } = refusalFor(error)
    if (!stop.signal.aborted) reply({ refusal: { status, code, message } })
  }
  port.close()
}

const pieceOf = (event: AnswerEvent) =>
  event.type === 'text' ? { text: event.text } : { text: '', ending: event.reason, tokens: event.tokens }
