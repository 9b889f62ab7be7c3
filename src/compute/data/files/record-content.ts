import type { MurmurError } from '../../../core/errors.ts'
import { isMapping } from '../../../core/settings/merge.ts'
import type { ChatMessage, TemplateMessage, Tool } from '../chat/chat-template.ts'
import { spacedJson } from '../chat/tool-syntax.ts'
import { parseAsWritten, withNumbers } from '../chat/written-numbers.ts'
import { TRAINING_KEYS, withPlainParts } from './content-parts.ts'
import { fieldFlag, invalidData, type Place } from './invalid-data.ts'
import type { Columns } from './record-schema.ts'
import { callsOf, toolsOf } from './record-tools.ts'
import { verdictOf, wordOf } from './row-marks.ts'
import { isId } from './unread-columns.ts'
import { hasParts, instructionParts, plainMessages } from './vertex-records.ts'

/** A message of an example. */
export interface Turn extends TemplateMessage {
  /** Whether the loss counts this message. */
  isTrained: boolean
}

type Values = Readonly<Record<string, unknown>>

const ROLES = new Map<string, Turn['role']>([
  ...['system', 'developer'].map(name => [name, 'system'] as const),
  ...['user', 'human'].map(name => [name, 'user'] as const),
  ...['assistant', 'gpt', 'chatgpt', 'model', 'bot', 'chatbot', 'function_call'].map(
    name => [name, 'assistant'] as const,
  ),
  ...['tool', 'function', 'observation', 'ipython'].map(name => [name, 'tool'] as const),
])

const MESSAGE_KEYS = ['role', 'from', 'content', 'value', 'tool_calls', 'function_call', 'tool_call_id']
const REASONING_KEYS = ['reasoning_content', 'reasoning', 'thinking']

interface Reading {
  onUnread?(name: string): void
  /** Is called when a list or object becomes JSON text. */
  onStructure?(): void
}

type Role = Exclude<keyof Columns, 'context'>

/**
 * Turns a record into the messages of an example.
 * @throws MurmurError `DATA_INVALID`
 */
export function conversationOf(record: Values, columns: Columns, place: Place, reading: Reading = {}): Turn[] {
  const at = (role: Role): unknown => (columns[role] === undefined ? undefined : record[columns[role]])
  const cellText = (value: unknown): string => {
    if (value && typeof value === 'object') reading.onStructure?.()
    return valueText(value)
  }
  const text = (role: Role): string => cellText(at(role))
  const isList = (role: Role): boolean => [at(role)].flat().some(isMessage)
  const list = (role: Role): Turn[] => turnsOf(at(role), columns[role]!, place, reading)
  const more = [columns.input ?? [], columns.context ?? []].flat()
  const prompt = (): Turn[] => {
    if (isList('prompt') || (Array.isArray(at('prompt')) && text('prompt') === '[]')) {
      for (const name of more) reading.onUnread?.(name)
      return untrained(list('prompt'))
    }
    const parts = [text('prompt'), ...more.map(name => cellText(record[name]))]
    return [turn('user', parts.filter(part => part.trim() !== '').join('\n\n'))]
  }
  // Some preference data repeats the chosen answer at the end of `messages`.
  const answered = (): Turn[] => {
    if (valueText(at('prompt')) !== valueText(at('completion'))) reading.onUnread?.(columns.completion!)
    return list('prompt')
  }
  const pair = (): Turn[] => {
    const asked = [...historyOf(at('history'), place), ...prompt()]
    if (
      /^(messages|chosen),chosen$/i.test(`${columns.prompt},${columns.completion}`) &&
      asked.at(-1)?.role === 'assistant'
    )
      return answered()
    const completion = isList('completion') ? list('completion') : [turn('assistant', text('completion'))]
    return joined(asked, completion)
  }
  const instruction = instructionParts(at('system'), place)
  const isParts = Array.isArray(instruction) && instruction.every(isTextPart)
  const system = isParts ? contentOf(instruction, place) : cellText(instruction)
  const turns = withSystem(columns.messages ? list('messages') : pair(), system)
  if (system && turns[0]?.content !== system) reading.onUnread?.(`${columns.system} beside a system message`)
  const last = turns.findLast(({ role }) => role === 'assistant')
  if (last && text('reasoning').trim()) last.reasoning_content = text('reasoning')
  return turns
}

const isTextPart = (part: unknown): boolean => isMapping(part) && typeof part.text === 'string' && !isExtracted([part])

/** Whether a value is a chat message. An extracted object may have a `role` or a `from` too. */
export function isMessage(value: unknown): boolean {
  if (!isMapping(value)) return false
  const name = value.role ?? value.from
  const role = typeof name === 'string' && ROLES.get(name.trim().toLowerCase())
  if (role && ('content' in value || 'value' in value)) return true
  return role === 'assistant' || ('role' in value && 'content' in value)
}

const untrained = (turns: readonly Turn[]): Turn[] => turns.map(each => ({ ...each, isTrained: false }))

/** Joins a prompt and its completion without repeating the prompt, which `chosen` in preference data often includes. */
function joined(prompt: readonly Turn[], completion: readonly Turn[]): Turn[] {
  const question = prompt.at(-1)?.content.trim()
  const repeated =
    completion[0]?.role === 'assistant'
      ? 0
      : 1 + completion.findLastIndex(({ role, content }) => role === 'user' && content.trim() === question)
  return [
    ...(repeated > prompt.length ? untrained(completion.slice(0, repeated)) : prompt),
    ...completion.slice(repeated),
  ]
}

/** The tools that a record offers. @throws MurmurError `DATA_INVALID` */
export function offeredTools(
  record: Values,
  { tools, functions }: Columns,
  place: Place,
  onUnread: Reading['onUnread'],
): Tool[] {
  return [tools, functions].flatMap(column => (column === undefined ? [] : toolsOf(record[column], place, onUnread)))
}

/** Reads a boolean, which tables hold as text. Returns undefined for any other value. */
export function booleanOf(value: unknown): boolean | undefined {
  const text = typeof value === 'object' ? '' : String(value).trim().toLowerCase()
  return text === 'true' || text === 'false' ? text === 'true' : undefined
}

/** Adds a system message, unless the conversation has its own. */
export function withSystem(turns: Turn[], system: string | undefined): Turn[] {
  return system && turns[0]?.role !== 'system' ? [turn('system', system), ...turns] : turns
}

/**
 * Writes any value as text: class labels are often numbers, and extracted answers objects. A missing value is empty.
 */
function valueText(value: unknown): string {
  const text = value && typeof value === 'object' ? spacedJson(value) : String(value ?? '')
  return withNumbers(text).replaceAll(/\r\n?/g, '\n').toWellFormed()
}

/** Returns the text of a field in which JSON makes no sense. @throws MurmurError `DATA_INVALID` for a list or object */
export function textOf(value: unknown, field: string, place: Place): string {
  if (value === null || typeof value !== 'object') return valueText(value)
  throw invalidData(place, `expected text in "${field}", found ${Array.isArray(value) ? 'a list' : 'an object'}`)
}

const turn = (role: ChatMessage['role'], content: string): Turn => ({ role, content, isTrained: role === 'assistant' })

function turnsOf(given: unknown, field: string, place: Place, reading: Reading): Turn[] {
  const written = isMessage(given) ? [given] : parsedCell(given)
  if (!Array.isArray(written) || !written.every(isMapping)) throw noMessages(given, field, place)
  const list = written.flatMap((message): Values[] =>
    hasParts(message) && !isCalling(message) ? plainMessages(message, place) : [message],
  )
  const turns = list.map(withUsualRole).map((message, i): Turn => {
    const name = textOf(message.role ?? message.from, 'role', place)
    const role = ROLES.get(name.trim().toLowerCase())
    if (!role)
      throw invalidData(
        place,
        `expected the role system, user, assistant or tool in message ${i + 1}, found ${JSON.stringify(name.slice(0, 40))}`,
      )
    const content = message.content ?? message.value
    const isAnswer = role === 'assistant'
    const isCall = name.trim().toLowerCase() === 'function_call'
    const isJson = isMapping(content) ? content.type !== 'text' : isAnswer && isExtracted(content)
    if (isJson && !isCall && role !== 'tool') reading.onStructure?.()
    const plain = !isJson && !isCall ? withPlainParts(message, isAnswer, place, reading.onUnread) : message
    return {
      role,
      ...bodyOf(plain, name, i + 1, place),
      ...extrasOf(plain, isAnswer, { ...reading, place }),
    }
  })
  return withJoinedCalls(turns, list)
}

const isCalling = (message: Values): boolean => Boolean(message.tool_calls ?? message.function_call)

function noMessages(given: unknown, field: string, place: Place): MurmurError {
  const isTranscript = typeof given === 'string' && /^\s*Human:/.test(given) && given.includes('Assistant:')
  return invalidData(
    place,
    isTranscript
      ? `"${field}" is a transcript, as in HH-RLHF: split it at each "\\n\\nHuman: " and "\\n\\nAssistant: " into "messages" with the roles user and assistant, or train on it as a document with ${fieldFlag('text', field)}`
      : `expected a JSON list of messages in "${field}"`,
  )
}

/** ms-swift's names for the roles of ShareGPT's calls and results. */
const SWIFT_ROLES = new Map([
  ['tool_call', 'function_call'],
  ['tool_response', 'tool'],
])

const roleName = (message: Values): string =>
  valueText(message.role ?? message.from)
    .trim()
    .toLowerCase()

function withUsualRole(message: Values): Values {
  const role = SWIFT_ROLES.get(roleName(message))
  return role ? { ...message, role } : message
}

/** Joins parallel tool calls and the text before them into one answer. ms-swift gives each call a message. */
function withJoinedCalls(turns: readonly Turn[], messages: readonly Values[]): Turn[] {
  const joined: Turn[] = []
  for (const [i, next] of turns.entries()) {
    const last = joined.at(-1)
    if (last?.role === 'assistant' && roleName(messages[i]!) === 'tool_call') {
      last.tool_calls = [...(last.tool_calls ?? []), ...(next.tool_calls ?? [])]
      last.isTrained &&= next.isTrained
    } else joined.push(next)
  }
  return joined
}

/** What a message's further keys say. */
function extrasOf(
  message: Values,
  isAnswer: boolean,
  { place, onUnread }: Reading & { place: Place },
): Pick<Turn, 'isTrained' | 'reasoning_content'> {
  const weight = Number(typeof message.weight === 'string' ? withNumbers(message.weight) : (message.weight ?? 1))
  const flags = TRAINING_KEYS.filter(key => wordOf(message[key]) !== '' && verdictOf(message[key]) !== undefined)
  const thought = isAnswer && REASONING_KEYS.find(key => message[key] && typeof message[key] === 'string')
  const read = [...MESSAGE_KEYS, ...flags, thought, (weight === 0 || weight === 1) && 'weight']
  // A result repeats the name of its call.
  if (ROLES.get(roleName(message)) === 'tool') read.push('name')
  for (const [key, value] of Object.entries(message))
    if ((value ?? '') !== '' && !read.includes(key) && !isId(key)) onUnread?.(`${key} in messages`)
  return {
    ...(thought && { reasoning_content: textOf(message[thought], thought, place) }),
    isTrained: isAnswer && weight !== 0 && flags.every(key => verdictOf(message[key])),
  }
}

function bodyOf(message: Values, role: string, number: number, place: Place): Omit<TemplateMessage, 'role'> {
  const given = message.content ?? message.value
  // ShareGPT gives calls a role of their own.
  const isCall = role.trim().toLowerCase() === 'function_call'
  const calls = callsOf(isCall ? given : (message.function_call ?? message.tool_calls), number, place)
  if (calls.length === 0 && !('content' in message || 'value' in message))
    throw invalidData(place, `message ${number} has no "content"`)
  const isJson = ROLES.get(role.trim().toLowerCase()) === 'assistant' && isExtracted(given)
  return {
    content: isCall ? '' : isJson ? valueText(given) : contentOf(given, place),
    ...(calls.length > 0 && { tool_calls: calls }),
    ...(typeof message.tool_call_id === 'string' && { tool_call_id: message.tool_call_id }),
  }
}

/** The types of content parts in the formats of OpenAI, Anthropic and transformers. */
const PART_TYPE = /(^|_)(text|image|audio|video|file|document|refusal|thinking|reasoning|tool|function)([-_]|$)/

/**
 * Whether a list holds extracted objects, such as `[{"text": "Oslo", "label": "LOC"}]`, rather than content parts. A
 * content part has a known type, or a single value.
 */
const isExtracted = (list: unknown): boolean =>
  Array.isArray(list) &&
  list.every(item => isMapping(item) && !(typeof item.type === 'string' && PART_TYPE.test(item.type))) &&
  list.some(item => Object.values(item).filter(value => (value ?? null) !== null).length > 1)

function contentOf(content: unknown, place: Place): string {
  const isPart =
    isMapping(content) && typeof content.type === 'string' && /^(text|image|audio|video)(_url)?$/.test(content.type)
  if (!Array.isArray(content) && !isPart) return valueText(content)
  const parts = [content].flat().map(part => {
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

/** Parses a cell that is text as JSON, which is how a table holds lists. Returns undefined if that fails. */
export function parsedCell(value: unknown): unknown {
  try {
    return typeof value === 'string' ? parseAsWritten(value) : value
  } catch {
    return undefined
  }
}
