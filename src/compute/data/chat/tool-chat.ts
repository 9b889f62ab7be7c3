import type { ChatOptions, ChatTemplate, TemplateMessage, Tool, ToolCall } from './chat-template.ts'
import { CALL_SYNTAXES, type CallSyntax, callText, HERMES, spacedJson } from './tool-syntax.ts'
import { withNumbers } from './written-numbers.ts'

/** What a template renders by itself. */
interface ToolSupport {
  definitions: boolean
  /** How the template spells calls. Undefined if it drops them, or spells them in a way that we cannot parse. */
  calls: CallSyntax | undefined
  results: boolean
  /** Whether the template shows definitions or calls, even if in a way that we cannot use. */
  hasSyntax: boolean
}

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
  if (tools.length === 0 && !messages.some(({ role, tool_calls }) => role === 'tool' || tool_calls))
    return chat(messages, others)
  const support = supportOf(chat)
  const called = support.calls
    ? messages
    : messages.map(({ tool_calls, ...each }) => ({ ...each, content: messageText(chat, { ...each, tool_calls }) }))
  const answered = support.results ? called : withPlainResults(called)
  if (tools.length === 0) return chat(answered, others)
  return support.definitions ? chat(answered, options) : chat(withPlainDefinitions(answered, tools), others)
}

export const callSyntaxOf = (chat: ChatTemplate): CallSyntax => supportOf(chat).calls ?? HERMES

export const hasToolSyntax = (chat: ChatTemplate): boolean => supportOf(chat).hasSyntax

/** A message with its calls, as the model would generate it. */
export function messageText(chat: ChatTemplate, { content, tool_calls: calls }: TemplateMessage): string {
  if (!calls) return content
  const syntax = callSyntaxOf(chat)
  return [content, ...calls.map(call => callText(syntax, call.function))].filter(Boolean).join(syntax.separator)
}

export function supportOf(chat: ChatTemplate): ToolSupport {
  if (!probed.has(chat)) probed.set(chat, probe(chat))
  return probed.get(chat)!
}

/** Finds out what a template supports by rendering samples, since templates do not declare it. */
function probe(chat: ChatTemplate): ToolSupport {
  const parameters = { type: 'object', properties: { x: { type: 'integer', description: 'x' } }, required: ['x'] }
  const tools: Tool[] = [
    { type: 'function', function: { name: 'probed_function', description: 'probed-tool', parameters } },
  ]
  const call: ToolCall = {
    id: 'call00001',
    type: 'function',
    function: { name: 'probed_function', arguments: { x: 1 } },
  }
  const sample: TemplateMessage[] = [
    { role: 'user', content: 'Hello' },
    { role: 'assistant', content: '', tool_calls: [call] },
    { role: 'tool', content: 'probed-result', tool_call_id: call.id },
  ]
  const shows = (count: number, text: string): boolean => {
    try {
      return chat(sample.slice(0, count), { tools }).includes(text)
    } catch {
      // A template that refuses these messages does not show the text.
      return false
    }
  }
  const calls = CALL_SYNTAXES.find(syntax => shows(3, callText(syntax, call.function)))
  // The template's instructions must ask for the syntax that answers are held to.
  const definitions = shows(1, 'probed-tool') && (calls !== undefined || shows(1, '<tool_call>\n{'))
  const hasSyntax = shows(1, 'probed-tool') || shows(3, 'probed_function')
  return { definitions, calls, results: definitions && shows(3, 'probed-result'), hasSyntax }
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
