/** `chat`: a question to answer. `text`: a text to continue. */
export type Kind = 'chat' | 'text'

/** What the visitor wrote, and what the model made of it. */
export interface Turn {
  readonly kind: Kind
  readonly question: string
  readonly answer: string
  /** The first version of an answer that a larger model has corrected. */
  readonly draft?: string
  /** A line that says what a larger model did for this answer. */
  readonly origin?: string
  /** The answer's length and speed. Undefined while the model writes, and if it failed. */
  readonly figures?: Figures
  /** Set if the answer broke off, because its server failed or the page was left. */
  readonly isCutOff?: true
}

/**
 * An answer's length and speed, as the visitor saw them. For a text that was continued several times, they describe the
 * newest continuation.
 */
export interface Figures {
  readonly tokens: number
  readonly characters: number
  readonly firstMs: number | undefined
  /** The speed after the first token. */
  readonly tokensPerSecond: number | undefined
  /** Why the answer ended. `length` means that it reached the requested number of tokens, or the end of the context. */
  readonly ending: 'complete' | 'length' | 'stopped'
  /** How many characters the model read, if it got only the end of the text. */
  readonly read?: number
}

export interface Conversation {
  readonly turns: readonly Turn[]
  /** The index of the first turn that the model still reads. */
  readonly from: number
}

export const emptyConversation: Conversation = { turns: [], from: 0 }

/** A message as the API takes it. */
export interface Message {
  readonly role: 'user' | 'assistant'
  readonly content: string
}

/** What the model reads to answer the last turn. Questions without an answer are left out. */
export function messagesOf({ turns, from }: Conversation): Message[] {
  const earlier = turns.slice(from, -1).filter(({ kind, answer }) => kind === 'chat' && answer !== '')
  const messages = earlier.flatMap(({ question, answer }): Message[] => [
    { role: 'user', content: question },
    { role: 'assistant', content: answer },
  ])
  return [...messages, { role: 'user', content: turns.at(-1)?.question ?? '' }]
}

export function withLast({ turns, from }: Conversation, last: Turn): Conversation {
  return { turns: [...turns.slice(0, -1), last], from }
}

/**
 * Returns what stays of a turn when writing breaks off. Half of a new answer does not replace the one that was there.
 * @param before the turn before writing began
 */
export function surviving(before: Turn, broken: Turn): Turn {
  return broken.answer !== before.answer && broken.answer.startsWith(before.answer)
    ? { ...broken, isCutOff: true }
    : before
}

/**
 * Returns as much of a text's end as fits half of the model's context. A short text is returned whole.
 * @param context the model's context length, in tokens
 */
export function endOfText({ question, answer, figures }: Turn, context: number): string {
  const text = question + answer
  const perToken = figures && figures.tokens > 0 ? figures.characters / figures.tokens : 1
  const most = Math.floor((context / 2) * perToken)
  if (text.length <= most) return text
  return text.slice(-most).replace(/^\S*\s+(?=\S)/, '') // from a whole word on
}

/** Parses the conversation that the browser stored. Anything invalid gives an empty conversation. */
export function parseConversation(kept: string | undefined): Conversation {
  try {
    const { turns, from } = JSON.parse(kept ?? '') as Conversation
    const whole = turns.every(turn => typeof turn.question === 'string' && typeof turn.answer === 'string')
    return whole && Number.isInteger(from) ? { turns, from } : emptyConversation
  } catch {
    return emptyConversation
  }
}
