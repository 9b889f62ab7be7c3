import { isMapping } from '../../../core/settings/merge.ts'
import { parseAsWritten } from '../chat/written-numbers.ts'
import { invalidData, listSome, type Place } from './invalid-data.ts'

// Google's layout for tuning Gemini on Vertex AI, translated into OpenAI's. Each key may be in camel case or in snake case.

type Values = Readonly<Record<string, unknown>>

const camelCase = (key: string): string => key.replaceAll(/_([a-z])/g, (_, letter: string) => letter.toUpperCase())

/** Spells keys in camel case and drops null ones: Arrow gives each object the keys of all others, as null. */
const keysOf = (values: Values): Values =>
  Object.fromEntries(
    Object.entries(values).flatMap(([key, value]) => (value === null ? [] : [[camelCase(key), value]])),
  )

/**
 * Whether a value is a message of Vertex AI. One without a role is the user's, but an extracted object may have `parts`
 * too.
 */
export const hasParts = (message: unknown): message is Values =>
  isMapping(message) &&
  (message.content ?? message.value ?? null) === null &&
  (Array.isArray(message.parts) || isMapping(message.parts))

/**
 * Whether a record has Vertex AI's messages under `contents`, where others have a document or a list of records. A
 * table holds the list as text.
 */
export function isVertexRecord(record: unknown): boolean {
  const [, cell] = Object.entries(isMapping(record) ? record : {}).find(([key]) => /^contents$/i.test(key.trim())) ?? []
  if (typeof cell === 'string') return /^\s*\[\s*\{\s*(["']role["']\s*:[^,]{1,20},\s*)?["']parts["']\s*:/.test(cell)
  return Array.isArray(cell) && hasParts(cell[0])
}

/**
 * Converts a message of Vertex AI. Each result of a function becomes a message of its own.
 * @throws MurmurError `DATA_INVALID` for a part that is neither text nor a function's call or result
 */
export function plainMessages({ parts: given, ...message }: Values, place: Place): Values[] {
  const [content, calls, results]: [Values[], Values[], Values[]] = [[], [], []]
  for (const each of [given].flat()) {
    const part = isMapping(each) ? keysOf(each) : { text: each }
    const { text, thought, functionCall: call, functionResponse: result } = part
    if (isMapping(call)) calls.push({ id: call.id, name: call.name, arguments: call.args })
    else if (isMapping(result)) results.push({ role: 'tool', content: result.response ?? '', tool_call_id: result.id })
    else if (typeof text === 'string') content.push({ type: thought === true ? 'reasoning' : 'text', text })
    else {
      const found = listSome(Object.keys(part)) || 'an empty one'
      throw invalidData(place, `expected only text and functions among the parts of a message, found ${found}`)
    }
  }
  if (results.length > 0 && content.length + calls.length === 0) return results
  const role = message.role || 'user'
  return [...results, { ...message, role, content, ...(calls.length > 0 && { tool_calls: calls }) }]
}

/** The parts of a `systemInstruction`; any other value is returned as it is. */
export function instructionParts(given: unknown, place: Place): unknown {
  const isJson = typeof given === 'string' && /^\s*\{\s*"(role|parts)"\s*:/.test(given)
  const instruction = isJson ? parsedInstruction(given, place) : given
  return hasParts(instruction) ? (plainMessages(instruction, place).at(-1)!.content ?? '') : given
}

function parsedInstruction(text: string, place: Place): unknown {
  try {
    return parseAsWritten(text)
  } catch (cause) {
    throw invalidData(place, 'expected valid JSON in the system instruction', cause)
  }
}

/** The functions of a tool, and the names of the provider's own tools beside them. Undefined for a tool in another layout. */
export function vertexTool(tool: Values): { functions: unknown[]; others: string[] } | undefined {
  const { functionDeclarations, ...others } = keysOf(tool)
  const isBuiltIn = (key: string): boolean =>
    /search|retrieval|^(codeExecution|urlContext|googleMaps|computerUse)$/i.test(key) && isMapping(others[key])
  if (!Object.keys(others).every(isBuiltIn) || (!functionDeclarations && Object.keys(others).length === 0))
    return undefined
  return { functions: [functionDeclarations ?? []].flat().map(plainFunction), others: Object.keys(others) }
}

function plainFunction(declaration: unknown): unknown {
  if (!isMapping(declaration)) return declaration
  const { parametersJsonSchema, parameters = parametersJsonSchema, ...rest } = keysOf(declaration)
  return { ...rest, parameters: withSmallTypes(parameters) }
}

/** Lowercases JSON Schema's types. Vertex writes them in capitals, which no chat template or served request has. */
function withSmallTypes(schema: unknown): unknown {
  if (Array.isArray(schema)) return schema.map(withSmallTypes)
  if (!isMapping(schema)) return schema
  const isType = (key: string, value: unknown): value is string =>
    key === 'type' && typeof value === 'string' && /^(STRING|NUMBER|INTEGER|BOOLEAN|ARRAY|OBJECT|NULL)$/.test(value)
  return Object.fromEntries(
    Object.entries(schema).map(([key, value]) => [
      key,
      isType(key, value) ? value.toLowerCase() : withSmallTypes(value),
    ]),
  )
}
