import { isMapping } from '../../../core/settings/merge.ts'
import type { Tool, ToolCall } from '../chat-template.ts'
import { invalidData, type Place } from './invalid-data.ts'

/** Tool definitions, with or without OpenAI's wrapper around each function. @throws MurmurError `DATA_INVALID` */
export function toolsOf(given: unknown, place: Place): Tool[] {
  return functionsOf(given, 'the tools', place).map(each => ({ type: 'function', function: each.function }))
}

/** OpenAI's files hold arguments as JSON text, and Hugging Face's as objects. @throws MurmurError `DATA_INVALID` */
export function callsOf(given: unknown, message: number, place: Place): ToolCall[] {
  const where = `the tool calls of message ${message}`
  return functionsOf(given, where, place).map(({ id, function: called }) => {
    const values = parsed((called.arguments ?? called.parameters) || {}, where, place)
    if (!isMapping(values)) throw invalidData(place, `expected a JSON object as "arguments" in ${where}`)
    return {
      ...(typeof id === 'string' && { id }),
      type: 'function',
      function: { name: called.name, arguments: values },
    }
  })
}

function functionsOf(given: unknown, where: string, place: Place): { id: unknown; function: Tool['function'] }[] {
  return [parsed(given || [], where, place) ?? []].flat().map(item => {
    const outer = parsed(item, where, place)
    const inner = isMapping(outer) && (outer.function ?? outer)
    if (!isMapping(outer) || !isMapping(inner) || typeof inner.name !== 'string')
      throw invalidData(place, `expected functions with a "name" in ${where}`)
    return { id: outer.id, function: { ...inner, name: inner.name } }
  })
}

/** Tables hold JSON as text, and Parquet gives integers as BigInt. */
function parsed(value: unknown, where: string, place: Place): unknown {
  const plain = (_: string, each: unknown): unknown => (typeof each === 'bigint' ? Number(each) : each)
  try {
    return JSON.parse(typeof value === 'string' ? value : JSON.stringify(value, plain))
  } catch (cause) {
    throw invalidData(place, `expected valid JSON in ${where}`, cause)
  }
}
