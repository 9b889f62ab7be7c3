import { ApiFailure } from './api-client.ts'
import { type Answers, type PageState, phaseOf, type Store } from './page-state.ts'
import { type AnyQuestion, isAnswered, listedQuestions, questionsOf } from './questions.ts'
import { applyRun, applyState } from './swarm-model.ts'

/** Milliseconds between two looks for questions that have become due. */
const LOOK_MS = 100

/** Asks the server whatever the state needs and lacks, and stores the answers. Each question has one request at a time. */
export function loadAnswers(store: Store): void {
  const asked = new Map<keyof Answers, { subject: string; at: number; isUnderWay: boolean }>()
  const never = new AbortController().signal

  function look(): void {
    const { state } = store
    for (const [name, question] of listedQuestions(state)) {
      if (name !== 'run' && (state.connection !== 'open' || document.hidden)) continue
      const last = asked.get(name)
      const isWanted = question.version === undefined || !isAnswered(state, name, question)
      const isDue = last?.subject !== question.subject || performance.now() - last.at >= question.everyMs
      if (isWanted && isDue && !last?.isUnderWay) void ask(name, question)
    }
  }

  async function ask(name: keyof Answers, question: AnyQuestion): Promise<void> {
    const request = { subject: question.subject, at: performance.now(), isUnderWay: true }
    asked.set(name, request)
    const wasClosed = store.state.connection === 'closed'
    const outcome = await question.ask(never).then(
      value => ({ value }),
      (error: Error) => ({ error }),
    )
    request.isUnderWay = false
    const { state } = store
    // A stream has taken over meanwhile, and knows better. So does the server's last message.
    if (!questionsOf(state)[name] || (state.connection === 'closed' && !wasClosed)) return
    if ('value' in outcome) store.update(afterAnswer(state, name, question, outcome.value))
    else if (name === 'run' && leadsElsewhere(outcome.error)) location.reload()
    else store.update(afterFailure(state, name, question, outcome.error.message))
  }

  store.listen(look)
  setInterval(look, LOOK_MS)
  look()
}

/** Whether the page's address now means another page, such as the list of a directory that has got a second run. */
function leadsElsewhere(error: Error): boolean {
  return error instanceof ApiFailure && ['NOT_FOUND', 'RUN_UNKNOWN'].includes(error.code)
}

function afterAnswer(
  state: PageState,
  name: keyof Answers,
  { subject, version }: AnyQuestion,
  value: Answers[keyof Answers],
): Partial<PageState> {
  const answers = { ...state.answers, [name]: { subject, version, value } }
  if (name === 'moment') return { answers, model: applyState(state.model, value as Answers['moment']) }
  if (name !== 'run') return { answers }
  const model = applyRun(state.model, value as Answers['run'])
  // Where a stream is needed, only its messages show that the page is connected.
  return { answers, model, ...(phaseOf({ ...state, model }) === 'paused' && { connection: 'open' }) }
}

function afterFailure(
  { answers, connection }: PageState,
  name: keyof Answers,
  { subject, version }: AnyQuestion,
  problem: string,
): Partial<PageState> {
  if (name === 'run') return { connection: connection === 'closed' ? connection : 'lost' }
  const value = answers[name]?.subject === subject ? answers[name].value : undefined
  return { answers: { ...answers, [name]: { subject, version, value, problem } } }
}
