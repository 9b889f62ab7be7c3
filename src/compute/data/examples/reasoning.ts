import type { TemplateMessage } from '../chat/chat-template.ts'

const OPEN = '<think>'
const CLOSE = '</think>'

export interface RenderedAnswer {
  /** The rendered prompt, which comes before the answer. */
  before: string
  /** The conversation up to the end of the answer. */
  text: string
  content: string
}

/**
 * Returns the conversation as a thinking model would generate it. DeepSeek-R1's templates drop the reasoning of every
 * finished answer, and some open the thought in the prompt, so that the answer must close it.
 * @param given the message's own reasoning, apart from its content
 */
export function withReasoning(
  { before, text, content }: RenderedAnswer,
  given: string | undefined,
  jinja = '',
): string {
  const isOpen = before.trimEnd().endsWith(OPEN)
  if (!isOpen && (!jinja.includes(CLOSE) || before.trimEnd().endsWith(CLOSE))) return text
  const end = given === undefined ? content.indexOf(CLOSE) : -1
  const reasoning = (end < 0 ? (given ?? '') : content.slice(0, end).replace(OPEN, '')).trim()
  const answer = (end < 0 ? content : content.slice(end + CLOSE.length)).trim()
  const rendered = text.startsWith(before) ? text.slice(before.length) : ''
  const isRendered = rendered.includes(CLOSE) && rendered.includes(reasoning)
  if (isRendered || (!isOpen && reasoning === '')) return text
  const at = text.lastIndexOf(answer)
  return `${before}${isOpen ? '' : `${OPEN}\n`}${reasoning}\n${CLOSE}\n\n${at < 0 ? answer : text.slice(at)}`
}

/**
 * Whether a message has reasoning. Empty think tags count too: whoever wrote them into an answer wants them generated.
 */
export const hasReasoning = ({ content, reasoning_content: reasoning }: TemplateMessage): boolean =>
  Boolean(reasoning?.trim()) || content.includes(CLOSE) || content.includes(OPEN)

/** The think tags that a template puts between the prompt and an answer without reasoning. */
export function emptyThought({ before, text, content }: RenderedAnswer): string {
  const lead = text.startsWith(before) ? text.slice(before.length, text.lastIndexOf(content)) : ''
  return lead.includes(CLOSE) ? lead : ''
}
