import * as z from 'zod'
import type { ChatTemplate, Tool } from '../../compute/data/chat/chat-template.ts'
import { supportOf } from '../../compute/data/chat/tool-chat.ts'
import type { CallConstraint, Constraint, GivenSchema } from '../../compute/grammar/constraint.ts'
import { requireShallow } from './fields.ts'
import { invalidField, Refusal } from './refusal.ts'

const MOST_TOOLS = 128
const MOST_SCHEMA_CHARACTERS = 65_536

const name = z.string().refine(text => /^[\w.-]{1,64}$/.test(text), '1 to 64 letters, digits, `_`, `.` or `-`')
const schema = z.unknown().optional()
const named = z.object({ type: z.literal('function'), function: z.object({ name }) })
const allowed = z.object({
  type: z.literal('allowed_tools'),
  allowed_tools: z.object({ mode: z.enum(['auto', 'required']), tools: z.array(named).max(MOST_TOOLS) }),
})
const toolChoice = z.union([z.enum(['auto', 'none', 'required']), named, allowed])
const tool = named.extend({ function: z.looseObject({ name, description: z.string().optional(), parameters: schema }) })

export const formatFields = {
  response_format: z
    .object({
      type: z.enum(['text', 'json_object', 'json_schema']),
      json_schema: z.object({ schema }).optional(),
      /** The schema, where llama.cpp's clients put it. */
      schema,
    })
    .optional(),
}

export const toolFields = {
  tools: z.array(tool).max(MOST_TOOLS).default([]),
  tool_choice: z
    .unknown()
    .refine(value => toolChoice.safeParse(value).success, 'auto, none, required, a named function or allowed_tools')
    .transform(value => value as z.output<typeof toolChoice>)
    .optional(),
  parallel_tool_calls: z.boolean().optional(),
}

type FormatFields = z.output<z.ZodObject<typeof formatFields>>
type ToolFields = z.output<z.ZodObject<typeof toolFields>>

/** Returns the JSON Schema that `response_format` holds the answer to; undefined for free text. @throws Refusal */
export function formatConstraint({ response_format: format }: FormatFields): Constraint | undefined {
  if (!format || format.type === 'text') return undefined
  const given = format.json_schema?.schema ?? format.schema
  if (given === undefined && format.type === 'json_schema')
    throw invalidField('response_format.json_schema.schema', 'a JSON Schema')
  return { content: bounded(given ?? { type: 'object' }, 'response_format') }
}

/** Returns the tools for the prompt, and what the answer is held to. @throws Refusal */
export function chatConstraint(
  given: FormatFields & ToolFields,
  chat: ChatTemplate,
): { tools: Tool[]; constraint: Constraint | undefined } {
  const { tools, tool_choice: choice = 'auto' } = given
  const format = formatConstraint(given)
  const { mode, names } = readChoice(choice)
  if (mode === 'none' || (mode === 'auto' && (names ?? tools).length === 0)) return { tools: [], constraint: format }
  const callable = toolSchemas(tools).filter(({ name }) => names?.includes(name) ?? true)
  if (callable.length === 0 || callable.length < new Set(names).size)
    throw invalidField('tool_choice', 'met by a function in `tools`')
  // A small model that was forced into a call tends to repeat it until the token limit.
  const parallel = mode !== 'named' && (given.parallel_tool_calls ?? mode === 'auto')
  const { syntax } = supportOf(chat)
  if (!syntax) {
    const message =
      "This model was trained to call tools in its base's own syntax, which this server cannot parse: export it for llama.cpp or vLLM, or send no tools"
    throw new Refusal({ status: 400, code: 'invalid_value', message, param: 'tools' })
  }
  const calls = { syntax, tools: callable, parallel }
  return { tools, constraint: { content: mode === 'auto' ? (format?.content ?? 'text') : 'none', calls } }
}

/** Returns whether the model may or must call, and the names of the only tools that it may call, if it is limited. */
function readChoice(choice: z.output<typeof toolChoice>): {
  mode: 'auto' | 'none' | 'required' | 'named'
  names?: string[]
} {
  if (typeof choice === 'string') return { mode: choice }
  if (choice.type === 'function') return { mode: 'named', names: [choice.function.name] }
  const { mode, tools } = choice.allowed_tools
  return { mode, names: tools.map(each => each.function.name) }
}

function toolSchemas(tools: ToolFields['tools']): CallConstraint['tools'] {
  bounded(tools, 'tools')
  return tools.map(({ function: { name, strict, parameters = { properties: {} } } }, i) => {
    if (tools.findIndex(other => other.function.name === name) < i)
      throw invalidField(`tools.${i}.function.name`, 'unique')
    return { name, schema: parameters, field: `tools.${i}.function.parameters`, isLenient: strict !== true }
  })
}

function bounded(schema: unknown, field: string): GivenSchema {
  requireShallow(schema, field)
  const { length } = JSON.stringify(schema)
  if (length <= MOST_SCHEMA_CHARACTERS) return { schema, field }
  throw invalidField(field, `at most ${MOST_SCHEMA_CHARACTERS} characters of JSON, got ${length}`)
}
