import type { ChatOptions, ChatTemplate, TemplateMessage } from '../chat/chat-template.ts'
import { SWITCHES } from '../chat/template-defaults.ts'
import type { Turn } from '../files/record-content.ts'

/** How a model writes its reasoning in front of an answer. */
export interface ThoughtTags {
  open: string
  close: string
  /** What we write around reasoning that the template drops, as DeepSeek-R1's do. */
  before: string
  after: string
}

export const THINK: ThoughtTags = { open: '<think>', close: '</think>', before: '<think>\n', after: '\n</think>\n\n' }

const GEMMA: ThoughtTags = {
  open: '<|channel>thought',
  close: '<channel|>',
  before: '<|channel>thought\n',
  after: '\n<channel|>',
}

/** Returns the tags that a template mentions. One with other tags can still place the reasoning by itself. */
export const tagsOf = ({ source }: ChatTemplate): ThoughtTags | undefined =>
  [THINK, GEMMA].find(({ close, open }) => source?.jinja.includes(close) || source?.jinja.includes(open))

/** A prompt, cut in front of the thought that it ends with. */
interface PromptEnd {
  stem: string
  /** Whether the answer must close the thought, or can have none. Undefined if the prompt leaves that to the answer. */
  thought?: 'open' | 'closed'
}

export function promptEnd(prompt: string, tags: ThoughtTags | undefined): PromptEnd {
  if (!tags) return { stem: prompt }
  const without = (text: string, tag: string): string | undefined =>
    text.trimEnd().endsWith(tag) ? text.trimEnd().slice(0, -tag.length) : undefined
  const closed = without(prompt, tags.close)
  if (closed !== undefined) return { stem: without(closed, tags.open) ?? closed, thought: 'closed' }
  const open = without(prompt, tags.open)
  return open === undefined ? { stem: prompt } : { stem: open, thought: 'open' }
}

/** Returns the empty thought with which a text begins, including the white space around it, or an empty string. */
export function emptyThought(text: string, tags: ThoughtTags | undefined): string {
  const end = tags ? text.indexOf(tags.close) : -1
  if (!tags || end < 0 || text.slice(0, end).replace(tags.open, '').trim() !== '') return ''
  return text.slice(0, text.length - text.slice(end + tags.close.length).trimStart().length)
}

/**
 * Moves reasoning that is written into a message's content, between think tags, to `reasoning_content`.
 * @param tags the template's tags. If they are the think tags, the opening one may be missing, as the prompt has it
 */
export function withReasoningApart(message: TemplateMessage, tags: ThoughtTags | undefined): TemplateMessage {
  const { content, reasoning_content: given } = message
  const end = given === undefined ? content.indexOf(THINK.close) : -1
  if (end < 0 || (tags !== THINK && !content.trimStart().startsWith(THINK.open))) return message
  const reasoning = content.slice(0, end).replace(THINK.open, '').trim()
  return { ...message, content: content.slice(end + THINK.close.length).trimStart(), reasoning_content: reasoning }
}

/**
 * Whether a message has reasoning. Empty think tags count too: whoever wrote them into an answer wants them generated.
 */
export const hasReasoning = ({ content, reasoning_content: reasoning }: TemplateMessage): boolean =>
  Boolean(reasoning?.trim()) || content.includes(THINK.close) || content.includes(THINK.open)

export const trainsReasoning = (turns: readonly Turn[]): boolean =>
  turns.some(turn => turn.isTrained && hasReasoning(turn))

/** Returns the variable that makes a model think, if its template has thinking off by default. */
export function thinkingSwitch(chat: ChatTemplate): ChatOptions['variables'] {
  const mentioned = SWITCHES.filter(([name]) => chat.source?.jinja.includes(name))
  if (mentioned.length === 0) return undefined
  const now = new Date()
  const prompt = (variables?: ChatOptions['variables']): string | undefined => {
    try {
      return chat([{ role: 'user', content: 'probed-question' }], { now, variables })
    } catch {
      return undefined // the template does not know this value
    }
  }
  const plain = prompt()
  if (plain === undefined || promptEnd(plain, tagsOf(chat)).thought === 'open') return undefined
  const found = mentioned.find(
    ([name, off, on]) => prompt({ [name]: off }) === plain && (prompt({ [name]: on }) ?? plain) !== plain,
  )
  return found && { [found[0]]: found[2] }
}
