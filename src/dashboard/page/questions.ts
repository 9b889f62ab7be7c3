import type { FeedEntry } from '../api/feed.ts'
import { api } from './api-client.ts'
import { type Answers, type PageState, phaseOf, selectedPeer, wantedMoment } from './page-state.ts'
import { FEED_LENGTH, withEntries } from './swarm-model.ts'

/** Something that the page needs from its server in a given state. */
interface Question<T> {
  /** What is asked about. An answer about another subject is never shown. */
  readonly subject: string
  /** Changes whenever the answer may have. The last answer is shown until the next one comes. Undefined means always. */
  readonly version: string | undefined
  /** The least milliseconds between two requests about one subject. */
  readonly everyMs: number
  ask(signal: AbortSignal): Promise<T>
}

type Questions = { readonly [Name in keyof Answers]?: Question<Answers[Name]> | undefined }

const RUN_MS = 2000
/** The pause until the beginning of large records is read. */
const FIRST_RUN_MS = 100
const CURVES_MS = 3000
const DETAILS_MS = 1000

/** Returns all that a state needs from the server, besides the stream. Pure. */
export function questionsOf(state: PageState): Questions {
  const { connection, model } = state
  const { run } = model
  const phase = phaseOf(state)
  // The newest part of large records is read first: where the run begins is known after that.
  const isUnread = run?.mode === 'replay' && run.indexed === 0
  // A live stream tells of the run by itself. Otherwise asking also shows whether the server is still there.
  const isTold = phase === 'following' && connection === 'open'
  const poll = { subject: '', version: undefined, everyMs: isUnread ? FIRST_RUN_MS : RUN_MS, ask: api.run }
  if (!run || isUnread) return { run: poll }
  const records = [run.run, run.from, run.mode, run.revision, run.indexed === 1].join()
  const at = wantedMoment(state)
  return {
    run: isTold ? undefined : poll,
    moment:
      phase === 'paused'
        ? { subject: `${at}`, version: records, everyMs: DETAILS_MS, ask: signal => api.state(at, signal) }
        : undefined,
    curves: {
      subject: '',
      version: phase === 'following' ? `${records} ${state.deltas}` : records,
      everyMs: CURVES_MS,
      ask: api.curves,
    },
    ...detailsOf(state, records),
  }
}

/** Returns the questions about the moment that the model shows. @param records changes when the run's records do */
function detailsOf(state: PageState, records: string): Questions {
  const { time, stream, peers } = state.model
  if (time === undefined) return {}
  const at = phaseOf(state) === 'following' ? undefined : time
  const about = { subject: stream ?? `${time}`, version: stream ? `${state.deltas}` : records, everyMs: DETAILS_MS }
  const id = selectedPeer(state)
  return {
    // A stream brings the later entries itself. More are fetched than listed, so that the page alone cuts a tie.
    feed: { ...about, ...(stream && { version: '' }), ask: signal => api.events(time, 2 * FEED_LENGTH, signal) },
    alerts: { ...about, ask: signal => api.alerts(at, signal) },
    peer:
      id !== undefined && peers.has(id)
        ? { ...about, subject: `${id} ${about.subject}`, ask: signal => api.peer(id, at, signal) }
        : undefined,
  }
}

export type AnyQuestion = Question<Answers[keyof Answers]>

export function listedQuestions(state: PageState): [name: keyof Answers, question: AnyQuestion][] {
  return Object.entries(questionsOf(state)).flatMap(([name, question]) =>
    question ? [[name as keyof Answers, question]] : [],
  )
}

function answerTo<Name extends keyof Answers>(state: PageState, name: Name): PageState['answers'][Name] | undefined {
  const answer = state.answers[name]
  return answer?.subject === questionsOf(state)[name]?.subject ? answer : undefined
}

/** Returns the answer to a question as the state asks it now, or undefined if there is none yet. */
export function known<Name extends keyof Answers>(state: PageState, name: Name): Answers[Name] | undefined {
  return answerTo(state, name)?.value as Answers[Name] | undefined
}

/** Why the wanted moment cannot be shown, if the server answers and it cannot. */
export function problemOf(state: PageState): string | undefined {
  return state.connection === 'open' ? answerTo(state, 'moment')?.problem : undefined
}

/** The events up to the moment shown, the newest first; undefined while they are not known. */
export function feedOf(state: PageState): readonly FeedEntry[] | undefined {
  const earlier = known(state, 'feed')
  return earlier && withEntries(earlier.entries, state.model.feed)
}

/** Whether a question has its answer, of the present version. */
export function isAnswered({ answers }: PageState, name: keyof Answers, question: AnyQuestion): boolean {
  const answer = answers[name]
  return answer?.subject === question.subject && answer.version === question.version && answer.problem === undefined
}

/** Whether the state has all that its address asks for. */
export function isSettled(state: PageState): boolean {
  const hasMoment = phaseOf(state) === 'paused' ? state.model.time !== undefined : state.model.stream !== undefined
  return hasMoment && listedQuestions(state).every(([name, question]) => isAnswered(state, name, question))
}
