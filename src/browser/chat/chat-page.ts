import { recall, remember } from '../browser-memory.ts'
import { byId, setText } from '../element.ts'
import { count, whole } from '../format.ts'
import { themeSwitch } from '../theme.ts'
import type { AnsweringModel, ServedModel } from './answering-model.ts'
import { composer } from './composer.ts'
import {
  type Conversation,
  emptyConversation,
  type Kind,
  parseConversation,
  surviving,
  type Turn,
  withLast,
} from './conversation.ts'
import { isGone, problemOf, type Way } from './problem.ts'
import { problemLine } from './problem-line.ts'
import { requestFor } from './request.ts'
import { threadView } from './thread-view.ts'
import { write } from './writing.ts'

const KEYS = { conversation: 'murmuration-conversation', cleared: 'murmuration-cleared' } as const

/** Milliseconds between two looks for a server that does not answer. */
const LOOK_MS = 3000

/** Creates the chat page, which holds one conversation with a model. The conversation stays in the browser's tab. */
export function chatPage(answering: AnsweringModel): { start(): void } {
  let models: readonly ServedModel[] | undefined
  let conversation: Conversation = parseConversation(recall(KEYS.conversation, 'sessionStorage'))
  /** The conversation that "New conversation" has put away, which can be brought back. */
  let cleared: Conversation = parseConversation(recall(KEYS.cleared, 'sessionStorage'))
  /** Ends the answer that is being written. `before` is the last turn as it was until then. */
  let writing: { stop: AbortController; before: Turn } | undefined
  /** The turn from which an answer that failed was to be written. */
  let failed: Turn | undefined
  let looking: ReturnType<typeof setTimeout> | undefined

  const form = composer({ send, stop: () => writing?.stop.abort(), chooseModel: begin })
  const thread = threadView({ retry: () => answer({ ...last(), answer: '' }), writeOn: () => answer(last()) })
  const problem = problemLine(solve)

  function last(): Turn {
    return conversation.turns.at(-1)!
  }

  /** Returns the conversation as it stays if writing breaks off now. */
  function secured(): Conversation {
    return writing ? withLast(conversation, surviving(writing.before, last())) : conversation
  }

  function store(): void {
    remember(KEYS.conversation, JSON.stringify(secured()), 'sessionStorage')
    remember(KEYS.cleared, JSON.stringify(cleared), 'sessionStorage')
  }

  function show(): void {
    thread.show(conversation, writing ? 'writing' : failed ? 'past' : 'last')
    form.show(writing !== undefined)
    byId('welcome', HTMLElement).hidden = conversation.turns.length > 0
    byId('new', HTMLButtonElement).hidden = conversation.turns.length === 0
    byId('undo', HTMLButtonElement).hidden = cleared.turns.length === 0
  }

  function change(next: Conversation): void {
    conversation = next
    show()
  }

  async function meet(): Promise<ServedModel> {
    models ??= await answering.describe()
    const chosen = form.offerModels(models.map(({ id }) => id))
    const model = models.find(({ id }) => id === chosen)!
    showModel(model)
    form.offerText(model.chat_template === false)
    form.offerLarger(model.escalate)
    return model
  }

  function send(question: string, kind: Kind): void {
    const turn = { kind, question, answer: '' }
    conversation = { ...conversation, turns: [...conversation.turns, turn] }
    void answer(turn)
  }

  /**
   * Lets the model answer the last turn, or continue where its answer ends.
   * @param shorten whether to send only the end of a long text
   * @param from the first turn that the model reads. It holds only if an answer comes, since the turn may be too long by itself.
   */
  async function answer(turn: Turn, shorten = turn.answer !== '', from = conversation.from): Promise<void> {
    if (!form.checkSettings()) return
    const own = { stop: new AbortController(), before: last() }
    const update = (turn: Turn) => {
      if (writing === own) change(withLast(turn.answer === '' ? conversation : { ...conversation, from }, turn))
    }
    writing = own
    clearProblem()
    update({ ...turn, figures: undefined })
    try {
      const model = await meet()
      const request = requestFor(withLast({ ...conversation, from }, turn), model, shorten)
      const fields = { ...request.fields, ...form.settings() }
      const written = await write(answering, turn, { ...request, fields }, update, own.stop.signal)
      const author = models && models.length > 1 ? `Written by ${model.id}` : undefined
      const isUnbegun = own.stop.signal.aborted && written.answer === turn.answer && own.before.answer !== ''
      update(isUnbegun ? own.before : { ...written, origin: written.origin || author })
      setText(byId('announcements', HTMLElement), written.answer.slice(turn.answer.length))
    } catch (error) {
      if (writing !== own) return
      conversation = secured()
      fail(error, turn, from)
    }
    if (writing !== own) return
    writing = undefined
    show()
    store()
  }

  function fail(error: unknown, turn?: Turn, from = 0): void {
    failed = turn
    models = undefined // others may answer next time
    problem.show(problemOf(error, shorterWay(turn, from)))
    if (isGone(error)) awaitServer()
  }

  /** Asks for the server until it answers, and then says so. */
  function awaitServer(): void {
    clearTimeout(looking)
    const own = setTimeout(async () => {
      const isBack = await answering.describe().then(
        () => true,
        (error: unknown) => !isGone(error),
      )
      if (looking !== own) return
      if (!isBack) awaitServer()
      else if (failed) problem.show({ text: 'The server answers again.', way: 'again', hasPassed: true })
      else begin()
    }, LOOK_MS)
    looking = own
  }

  function shorterWay(turn: Turn | undefined, from: number): Way {
    if (turn?.kind === 'text') return 'continue-end'
    return conversation.turns.length - 1 > from ? 'leave-out-earlier' : 'edit'
  }

  function solve(way: Way): void {
    if (!failed) begin()
    else if (way === 'edit') takeBack(failed)
    else {
      const from = way === 'leave-out-earlier' ? conversation.turns.length - 1 : conversation.from
      void answer(failed, way === 'continue-end' || failed.answer !== '', from)
    }
  }

  function takeBack({ question, kind }: Turn): void {
    clearProblem()
    change({ ...conversation, turns: conversation.turns.slice(0, -1) })
    form.edit(question, kind)
  }

  /** Puts the conversation away, and shows another one. */
  function replace(next: Conversation): void {
    const left = secured()
    writing?.stop.abort()
    writing = undefined
    clearProblem()
    cleared = left
    change(next)
    store()
    byId('text', HTMLElement).focus()
  }

  function clearProblem(): void {
    clearTimeout(looking)
    looking = undefined
    failed = undefined
    problem.show(undefined)
  }

  function begin(): void {
    clearProblem()
    show()
    meet().catch((error: unknown) => fail(error))
  }

  return {
    start() {
      themeSwitch(byId('theme', HTMLSelectElement), () => {})
      byId('new', HTMLElement).addEventListener('click', () => replace(emptyConversation))
      byId('undo', HTMLElement).addEventListener('click', () => replace(cleared))
      addEventListener('pagehide', store)
      // A phone discards a hidden page without any further event.
      document.addEventListener('visibilitychange', store)
      byId('text', HTMLElement).focus()
      begin()
    },
  }
}

/** Says what model answers here, and what may be expected of it. */
function showModel({ id, parameters, context_length, chat_template }: ServedModel): void {
  document.title = `${id} · Murmuration`
  setText(byId('title', HTMLElement), id)
  setText(byId('model', HTMLElement), id)
  const size = parameters === undefined ? [] : [`${count(parameters)} parameters`]
  const room = context_length === undefined ? [] : [`a context of ${whole(context_length)} tokens`]
  setText(byId('facts', HTMLElement), [...size, ...room].join(', '))
  byId('continues', HTMLElement).hidden = chat_template !== false
}
