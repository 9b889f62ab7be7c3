import type { ChatOptions, ChatTemplate } from './chat-template.ts'
import { literal, statements } from './own-templates.ts'

type Variables = NonNullable<ChatOptions['variables']>

/** Names that a template cannot assign, or that every caller sets. */
const RESERVED =
  /^(messages|add_generation_prompt|[Tt]rue|[Ff]alse|[Nn]one|if|else|and|or|not|in|is|loop|self|namespace|range)$/

/** The variables by which published templates switch reasoning, each with its values for off and on. */
export const SWITCHES = [
  ['enable_thinking', false, true],
  ['thinking', false, true],
  ['thinking_mode', 'chat', 'thinking'],
  ['reasoning_effort', 'none', 'high'],
] as const

/**
 * Jinja that undoes the variables which llama.cpp fills in where a request has none, and which training left undefined.
 * Only llama.cpp sets `datetime`. Its own `true` looks like a request's, so a request there turns reasoning on with 1.
 */
const LLAMA_CPP = {
  enable_thinking: [
    'if datetime is defined and enable_thinking is defined and enable_thinking',
    'set enable_thinking = murmur_undefined if enable_thinking is true else true',
    'endif',
  ],
  date_string: [
    "if datetime is defined and date_string is defined and date_string == strftime_now('%d %b %Y')",
    'set date_string = murmur_undefined',
    'endif',
  ],
}

/** A template with the variables that llama.cpp's server adds to a plain request. */
export const asInLlamaCpp =
  (chat: ChatTemplate): ChatTemplate =>
  (messages, { now = new Date(), ...options } = {}) => {
    const [, month, day, year] = now.toDateString().split(' ')
    const dates = { datetime: `${month} ${day} ${year}`, date_string: `${day} ${month} ${year}` }
    return chat(messages, { ...options, now, variables: { enable_thinking: true, ...dates, ...options.variables } })
  }

const mentions = (jinja: string, name: string): boolean => new RegExp(`\\b${name}\\b`).test(jinja)

/**
 * Returns the variables that a template mentions. The others change no prompt, and so have no business in an export.
 */
export const usedVariables = (jinja: string, variables: Variables = {}): Variables =>
  Object.fromEntries(
    Object.entries(variables).filter(
      ([name]) => /^[A-Za-z_]\w*$/.test(name) && !RESERVED.test(name) && mentions(jinja, name),
    ),
  )

/**
 * A template that gives a plain request what all examples had. A request's own variables have priority.
 * @param thought ends the prompt, unless the request asks for reasoning
 */
export function withDefaults(
  jinja: string,
  { variables = {}, thought = '' }: { variables?: Variables; thought?: string },
): string {
  const unset = (name: string): string => `(${name} is not defined or ${name} is none)`
  const defaults = Object.entries(variables).flatMap(([name, value]) => [
    `if ${unset(name)}`,
    `set ${name} = ${expression(value)}`,
    'endif',
  ])
  // A template that knows a switch obeys it by itself, also when it is off.
  const isPlain = SWITCHES.map(([name]) => (mentions(jinja, name) ? unset(name) : `(${unset(name)} or not ${name})`))
  const body = thought
    ? `${statements([`set murmur_plain = ${isPlain.join(' and ')}`, ...defaults])}${jinja.replace(/\n$/, '')}{% if add_generation_prompt and murmur_plain %}{{ ${literal(thought)} }}{% endif %}`
    : statements(defaults) + jinja
  return statements(Object.entries(LLAMA_CPP).flatMap(([name, lines]) => (mentions(body, name) ? lines : []))) + body
}

/** Writes a JSON value in Jinja. Not every engine reads exponents. */
function expression(value: unknown): string {
  if (value === null) return 'none'
  if (Array.isArray(value)) return `[${value.map(expression).join(', ')}]`
  if (typeof value === 'object')
    return `{ ${Object.entries(value)
      .map(([key, each]) => `${literal(key)}: ${expression(each)}`)
      .join(', ')} }`
  const text = String(value)
  return typeof value === 'boolean' || (typeof value === 'number' && !text.includes('e')) ? text : literal(text)
}
