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
  type Turn,
  withLast,
} from './conversation.ts'
import { problemOf, type Way } from './problem.ts'
import { problemLine } from './problem-line.ts'
import { requestFor } from './request.ts'
import { threadView } from './thread-view.ts'
import { write } from './writing.ts'

const KEY = 'murmuration-conversation'

/** Creates the chat page, which holds one conversation with a model. The conversation stays in the browser's tab. */
export function chatPage(answering: AnsweringModel): { start(): void } {
  let model: ServedModel | undefined
  let conversation: Conversation = parseConversation(recall(KEY, 'sessionStorage'))
  /** Ends the answer that is being written. */
  let writing: AbortController | undefined
  /** The last turn as it was before an answer that failed. */
  let failed: Turn | undefined

  const form = composer({ send, stop: () => writing?.abort() })
  const thread = threadView({ retry: () => answer({ ...last(), answer: '' }), writeOn: () => answer(last()) })
  const problem = problemLine(solve)

  function last(): Turn {
    return conversation.turns.at(-1)!
  }

  function show(): void {
    thread.show(conversation, writing ? 'writing' : failed ? 'past' : 'last')
    form.show(writing !== undefined)
    byId('welcome', HTMLElement).hidden = conversation.turns.length > 0
    byId('new', HTMLButtonElement).hidden = conversation.turns.length === 0
  }

  function change(next: Conversation): void {
    conversation = next
    show()
  }

  async function meet(): Promise<ServedModel> {
    model ??= await answering.describe()
    showModel(model)
    if (model.chat_template === false) form.offerText(conversation.turns.at(-1)?.kind ?? 'text')
    if (model.escalate !== undefined) form.offerLarger(model.escalate)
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
   */
  async function answer(turn: Turn, shorten = turn.answer !== ''): Promise<void> {
    const own = new AbortController()
    const update = (turn: Turn) => {
      if (writing === own) change(withLast(conversation, turn))
    }
    writing = own
    clearProblem()
    update({ ...turn, figures: undefined })
    try {
      const request = requestFor(withLast(conversation, turn), await meet(), shorten)
      const fields = { ...request.fields, ...form.settings() }
      const written = await write(answering, turn, { ...request, fields }, update, own.signal)
      update(written)
      setText(byId('announcements', HTMLElement), written.answer.slice(turn.answer.length))
    } catch (error) {
      if (writing === own) fail(error, turn)
    }
    if (writing !== own) return
    writing = undefined
    show()
  }

  function fail(error: unknown, turn?: Turn): void {
    failed = turn
    model = undefined // another one may answer next time
    problem.show(problemOf(error, shorterWay(turn)))
  }

  function shorterWay(turn: Turn | undefined): Way {
    if (turn?.kind === 'text') return 'continue-end'
    return conversation.turns.length - 1 > conversation.from ? 'leave-out-earlier' : 'edit'
  }

  function solve(way: Way): void {
    if (!failed) begin()
    else if (way === 'edit') takeBack(failed)
    else {
      if (way === 'leave-out-earlier') conversation = { ...conversation, from: conversation.turns.length - 1 }
      void answer(failed, way === 'continue-end' || failed.answer !== '')
    }
  }

  function takeBack({ question, kind }: Turn): void {
    clearProblem()
    change({ ...conversation, turns: conversation.turns.slice(0, -1) })
    form.edit(question, kind)
  }

  function renew(): void {
    writing?.abort()
    writing = undefined
    clearProblem()
    change(emptyConversation)
    byId('text', HTMLElement).focus()
  }

  function clearProblem(): void {
    failed = undefined
    problem.show(undefined)
  }

  function begin(): void {
    clearProblem()
    meet().catch((error: unknown) => fail(error))
  }

  return {
    start() {
      themeSwitch(byId('theme', HTMLSelectElement), () => {})
      byId('new', HTMLElement).addEventListener('click', renew)
      addEventListener('pagehide', () => remember(KEY, JSON.stringify(conversation), 'sessionStorage'))
      show()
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
