import type { ChatOptions, ChatTemplate, TemplateMessage, Tool, ToolCall } from './chat-template.ts'
import { CALL_SYNTAXES, type CallSyntax, callText, HERMES, spacedJson } from './tool-syntax.ts'
import { withNumbers } from './written-numbers.ts'

/** What a template renders by itself. */
interface ToolSupport {
  definitions: boolean
  calls: boolean
  results: boolean
  /** How calls are spelled once the missing parts are added. Undefined for a syntax that we cannot parse. */
  syntax: CallSyntax | undefined
  /** Whether the template renders all three parts, in whatever syntax. */
  isComplete: boolean
  /** Whether the template shows definitions or calls, even if in a way that we cannot use. */
  hasSyntax: boolean
}

/**
 * Marks a template whose own syntax of calls is used even if we cannot parse it, as in training. The mark stays in an
 * export. Without it, a server replaces such a syntax, since its grammar can hold any model to ours.
 */
export const KEEP_OWN_CALLS = '{% set murmur_own_calls = true %}\n'

const CALL: ToolCall = {
  id: 'call00001',
  type: 'function',
  function: { name: 'probed_function', arguments: { x: 'probed-argument' } },
}
const PARAMETERS = { type: 'object', properties: { x: { type: 'string', description: 'x' } }, required: ['x'] }

/** An invented exchange with a tool, for probing templates. */
export const SAMPLE_WITH_TOOLS: { messages: readonly TemplateMessage[]; tools: readonly Tool[] } = {
  messages: [
    { role: 'user', content: 'probed-question' },
    { role: 'assistant', content: '', tool_calls: [CALL] },
    { role: 'tool', content: 'probed-result', tool_call_id: CALL.id },
  ],
  tools: [
    { type: 'function', function: { name: CALL.function.name, description: 'probed-tool', parameters: PARAMETERS } },
  ],
}

export const usesTools = (messages: readonly TemplateMessage[], tools: readonly Tool[]): boolean =>
  tools.length > 0 || messages.some(({ role, tool_calls }) => role === 'tool' || tool_calls)

export const RESULT = { open: '<tool_response>\n', close: '\n</tool_response>' }
export const DEFINITIONS = {
  open: 'You can call these functions:\n<tools>\n',
  close: `</tools>\nTo call one, answer with:\n${HERMES.open}<name>${HERMES.middle}<JSON object>${HERMES.close}\n\n`,
}

const probed = new WeakMap<ChatTemplate, ToolSupport>()

/**
 * Renders a conversation, for serving and training alike. Many templates silently drop tool definitions, calls or results. Those parts
 * become plain message text in the Hermes format.
 */
export function renderChat(
  chat: ChatTemplate,
  messages: readonly TemplateMessage[],
  options: ChatOptions = {},
): string {
  return withNumbers(renderWithTools(chat, messages, options))
}

function renderWithTools(chat: ChatTemplate, messages: readonly TemplateMessage[], options: ChatOptions): string {
  const { tools = [], ...others } = options
  if (!usesTools(messages, tools)) return chat(messages, others)
  const support = supportOf(chat)
  const called = support.calls
    ? messages
    : messages.map(({ tool_calls, ...each }) => ({ ...each, content: withPlainCalls(each.content, tool_calls) }))
  const answered = support.results ? called : withPlainResults(called)
  if (tools.length === 0) return chat(answered, others)
  return support.definitions ? chat(answered, options) : chat(withPlainDefinitions(answered, tools), others)
}

const withPlainCalls = (content: string, calls: readonly ToolCall[] = []): string =>
  [content, ...calls.map(call => callText(HERMES, call.function))].filter(Boolean).join(HERMES.separator)

export function supportOf(chat: ChatTemplate): ToolSupport {
  if (!probed.has(chat)) probed.set(chat, probe(chat))
  return probed.get(chat)!
}

/** Finds out what a template supports by rendering samples, since templates do not declare it. */
function probe(chat: ChatTemplate): ToolSupport {
  const { messages: sample, tools } = SAMPLE_WITH_TOOLS
  const shows = (count: number, text: string): boolean => {
    try {
      return chat(sample.slice(0, count), { tools }).includes(text)
    } catch {
      // A template that refuses these messages does not show the text.
      return false
    }
  }
  const known = CALL_SYNTAXES.find(syntax => shows(3, callText(syntax, CALL.function)))
  const [lists, results] = [shows(1, 'probed-tool'), shows(3, 'probed-result')]
  const isComplete = lists && results && shows(3, 'probed-argument')
  const hasSyntax = lists || shows(3, 'probed_function')
  if (isComplete && (known || chat.source?.jinja.includes(KEEP_OWN_CALLS)))
    return { definitions: true, calls: true, results: true, syntax: known, isComplete, hasSyntax }
  // The template's instructions must ask for the syntax that answers are held to.
  const definitions = lists && (known !== undefined || shows(1, '<tool_call>\n{'))
  const syntax = known ?? HERMES
  return { definitions, calls: known !== undefined, results: definitions && results, syntax, isComplete, hasSyntax }
}

/**
 * Turns tools' results into user messages. Consecutive ones share a message, because some templates insist on
 * alternating roles.
 */
function withPlainResults(messages: readonly TemplateMessage[]): TemplateMessage[] {
  const plain: TemplateMessage[] = []
  for (const [i, message] of messages.entries()) {
    const content = RESULT.open + message.content + RESULT.close
    if (message.role !== 'tool') plain.push(message)
    else if (messages[i - 1]?.role === 'tool') plain.at(-1)!.content += `\n${content}`
    else plain.push({ role: 'user', content })
  }
  return plain
}

/**
 * Puts the tools' definitions into the first user message. A system message would displace the template's default one,
 * and some templates refuse any.
 */
function withPlainDefinitions(messages: readonly TemplateMessage[], tools: readonly Tool[]): TemplateMessage[] {
  const definitions = `${DEFINITIONS.open}${tools.map(spacedJson).join('\n')}\n${DEFINITIONS.close}`
  const at = Math.max(
    0,
    messages.findIndex(({ role }) => role === 'user'),
  )
  return messages.map((each, i) => (i === at ? { ...each, content: definitions + each.content } : each))
}
