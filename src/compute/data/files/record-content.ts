import { isMapping } from '../../../core/settings/merge.ts'
import type { ChatMessage, TemplateMessage, Tool } from '../chat-template.ts'
import { invalidData, type Place } from './invalid-data.ts'
import type { Columns } from './record-schema.ts'
import { callsOf, toolsOf } from './record-tools.ts'

/** A message of an example. */
export interface Turn extends TemplateMessage {
  /** Whether the loss counts it. */
  isTrained: boolean
}

type Values = Readonly<Record<string, unknown>>

const ROLES = new Map<string, Turn['role']>([
  ...['system', 'developer'].map(name => [name, 'system'] as const),
  ...['user', 'human'].map(name => [name, 'user'] as const),
  ...['assistant', 'gpt', 'chatgpt', 'model', 'bot', 'function_call'].map(name => [name, 'assistant'] as const),
  ...['tool', 'function', 'observation', 'ipython'].map(name => [name, 'tool'] as const),
])

/** @throws MurmurError `DATA_INVALID` */
export function conversationOf(record: Values, columns: Columns, place: Place): Turn[] {
  const at = (role: keyof Columns): unknown => (columns[role] === undefined ? undefined : record[columns[role]])
  const text = (role: keyof Columns): string => textOf(at(role), columns[role] ?? role, place)
  const list = (role: keyof Columns): Turn[] => turnsOf(at(role), columns[role]!, place)
  const pair = (): Turn[] => {
    const prompt = Array.isArray(at('prompt'))
      ? list('prompt').map(each => ({ ...each, isTrained: false }))
      : [turn('user', [text('prompt'), text('input')].filter(part => part.trim() !== '').join('\n\n'))]
    const completion = Array.isArray(at('completion')) ? list('completion') : [turn('assistant', text('completion'))]
    return [...historyOf(at('history'), place), ...prompt, ...completion]
  }
  return withSystem(columns.messages ? list('messages') : pair(), text('system'))
}

/** The tools that a record offers. @throws MurmurError `DATA_INVALID` */
export function offeredTools(record: Values, { tools, functions }: Columns, place: Place): Tool[] {
  return [tools, functions].flatMap(column => (column === undefined ? [] : toolsOf(record[column], place)))
}

/** A conversation's own system message has priority. */
export function withSystem(turns: Turn[], system: string | undefined): Turn[] {
  return system && turns[0]?.role !== 'system' ? [turn('system', system), ...turns] : turns
}

/** Class labels are often numbers. A missing value is empty. @throws MurmurError `DATA_INVALID` */
export function textOf(value: unknown, field: string, place: Place): string {
  if (value === null || value === undefined) return ''
  if (typeof value !== 'object') return String(value).replaceAll(/\r\n?/g, '\n').toWellFormed()
  throw invalidData(place, `expected text in "${field}", found ${Array.isArray(value) ? 'a list' : 'an object'}`)
}

const turn = (role: ChatMessage['role'], content: string): Turn => ({ role, content, isTrained: role === 'assistant' })

function turnsOf(given: unknown, field: string, place: Place): Turn[] {
  const list = parsedCell(given)
  if (!Array.isArray(list) || !list.every(isMapping))
    throw invalidData(place, `expected a JSON list of messages in "${field}"`)
  return list.map((message, i) => {
    const name = textOf(message.role ?? message.from, 'role', place)
    const role = ROLES.get(name.trim().toLowerCase())
    if (!role)
      throw invalidData(
        place,
        `expected the role system, user, assistant or tool in message ${i + 1}, found ${JSON.stringify(name.slice(0, 40))}`,
      )
    return {
      role,
      ...bodyOf(message, name, i + 1, place),
      isTrained: role === 'assistant' && Number(message.weight ?? 1) !== 0,
    }
  })
}

function bodyOf(message: Values, role: string, number: number, place: Place): Omit<TemplateMessage, 'role'> {
  const given = message.content ?? message.value
  // ShareGPT gives calls a role of their own.
  const isCall = role.trim().toLowerCase() === 'function_call'
  const calls = callsOf(isCall ? given : (message.function_call ?? message.tool_calls), number, place)
  if (calls.length === 0 && !('content' in message || 'value' in message))
    throw invalidData(place, `message ${number} has no "content"`)
  return {
    content: isCall ? '' : contentOf(given, place),
    ...(calls.length > 0 && { tool_calls: calls }),
    ...(typeof message.tool_call_id === 'string' && { tool_call_id: message.tool_call_id }),
  }
}

function contentOf(content: unknown, place: Place): string {
  if (!Array.isArray(content)) return textOf(content, 'content', place)
  const parts = content.map(part => {
    if (isMapping(part) && typeof part.text === 'string') return textOf(part.text, 'text', place)
    throw invalidData(place, 'expected only text among the content parts of a message')
  })
  return parts.join('\n')
}

/** Earlier turns of an Alpaca record, as pairs of prompt and answer. */
function historyOf(given: unknown, place: Place): Turn[] {
  const pairs = parsedCell(given || [])
  if (!Array.isArray(pairs) || !pairs.every(pair => Array.isArray(pair) && pair.length === 2)) {
    throw invalidData(place, 'expected pairs of prompt and answer in "history"')
  }
  return pairs.flat().map((text, i) => turn(i % 2 === 0 ? 'user' : 'assistant', textOf(text, 'history', place)))
}

/** A table holds lists as JSON text. */
function parsedCell(value: unknown): unknown {
  try {
    return typeof value === 'string' ? JSON.parse(value) : value
  } catch {
    return undefined
  }
}
