import { isMapping } from '../../../core/settings/merge.ts'
import type { TemplateMessage, Tool, ToolCall } from '../chat/chat-template.ts'
import { parseAsWritten } from '../chat/written-numbers.ts'
import { invalidData, type Place } from './invalid-data.ts'
import { vertexTool } from './vertex-records.ts'

/** Reads tool definitions, with or without OpenAI's wrapper around each function. @throws MurmurError `DATA_INVALID` */
export function toolsOf(given: unknown, place: Place, onUnread?: (name: string) => void): Tool[] {
  const where = 'the tools'
  return itemsOf(given, where, place).flatMap(item => {
    const { functions, others } = splitTool(item)
    for (const name of others) onUnread?.(`${name} in tools`)
    return functions.map(each => toolOf(functionOf(each, where, place).function))
  })
}

/**
 * Separates functions from a provider's own tools, such as `code_interpreter`, which have no definition that a chat
 * template could show.
 */
function splitTool(item: unknown): { functions: unknown[]; others: string[] } {
  if (!isMapping(item) || item.function || typeof item.name === 'string') return { functions: [item], others: [] }
  if (typeof item.type === 'string' && item.type !== 'function') return { functions: [], others: [item.type] }
  return vertexTool(item) ?? { functions: [item], others: [] }
}

/**
 * Builds a tool without null keys. Files that have been through Arrow give each tool the keys of all others, as null,
 * and typed clients send null for what is unset.
 */
export function toolOf(definition: Tool['function']): Tool {
  const kept = (key: string, value: unknown): unknown =>
    key === 'default' || key === 'const' ? value : (value ?? undefined)
  return { type: 'function', function: JSON.parse(JSON.stringify(definition, kept)) }
}

/** Removes the null arguments that Arrow adds to calls: null counts only for a parameter that the tool has. */
export function withoutForeignArguments<Message extends TemplateMessage>(
  message: Message,
  tools: readonly Tool[],
): Message {
  const calls = message.tool_calls?.map(call => {
    const parameters = tools.find(tool => tool.function.name === call.function.name)?.function.parameters
    const declared = isMapping(parameters) && parameters.properties
    if (!isMapping(declared)) return call
    const own = Object.entries(call.function.arguments).filter(([key, value]) => value !== null || key in declared)
    return { ...call, function: { ...call.function, arguments: Object.fromEntries(own) } }
  })
  return calls ? { ...message, tool_calls: calls } : message
}

/**
 * Reads a message's tool calls. OpenAI's files hold arguments as JSON text, and Hugging Face's as objects.
 * @throws MurmurError `DATA_INVALID`
 */
export function callsOf(given: unknown, message: number, place: Place): ToolCall[] {
  const where = `the tool calls of message ${message}`
  return itemsOf(given, where, place).map(item => {
    const { id, function: called } = functionOf(item, where, place)
    const values = parsed((called.arguments ?? called.parameters) || {}, where, place)
    if (!isMapping(values)) throw invalidData(place, `expected a JSON object as "arguments" in ${where}`)
    return {
      ...(typeof id === 'string' && { id }),
      type: 'function',
      function: { name: called.name, arguments: values },
    }
  })
}

const itemsOf = (given: unknown, where: string, place: Place): unknown[] =>
  [parsed(given || [], where, place) ?? []].flat().map(item => parsed(item, where, place))

function functionOf(outer: unknown, where: string, place: Place): { id: unknown; function: Tool['function'] } {
  const inner = isMapping(outer) && (outer.function ?? outer)
  if (!isMapping(outer) || !isMapping(inner) || typeof inner.name !== 'string')
    throw invalidData(place, `expected functions with a "name" in ${where}`)
  return { id: outer.id, function: { ...inner, name: inner.name } }
}

/**
 * Returns a plain JSON value. Tables hold JSON as text, some files encode it twice, and Parquet gives integers as
 * BigInt.
 */
function parsed(value: unknown, where: string, place: Place): unknown {
  const plain = (_: string, each: unknown): unknown => (typeof each === 'bigint' ? Number(each) : each)
  try {
    const once = parseAsWritten(typeof value === 'string' ? value : JSON.stringify(value, plain))
    return typeof once === 'string' && /^\s*[{[]/.test(once) ? parseAsWritten(once) : once
  } catch (cause) {
    throw invalidData(place, `expected valid JSON in ${where}`, cause)
  }
}
