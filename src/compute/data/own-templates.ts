import type { ChatTemplate } from './chat-template.ts'
import type { TextFormat } from './text-format.ts'
import type { Tokenizer } from './tokenizer.ts'
import { DEFINITIONS, RESULT, supportOf } from './tool-chat.ts'
import { HERMES } from './tool-syntax.ts'

// What training adds to a model's chat template, in Jinja, so that transformers and llama.cpp build the same prompts from an export.

/** Jinja engines agree on few escapes. */
const literal = (text: string): string =>
  `'${text.replaceAll(/['\\]/g, '\\$&').replaceAll('\n', '\\n').replaceAll('\r', '\\r')}'`

const statements = (lines: readonly string[]): string => lines.map(line => `{% ${line} %}\n`).join('')

/** For a model without a template: `plainChat`, with the end token after each answer. */
export function plainTemplate(tokenizer: Tokenizer, { begins, ends }: TextFormat): string {
  const spelled = (tokens: readonly number[]): string => {
    const text = tokenizer.decode(tokens)
    return literal(tokenizer.encode(text).join() === tokens.join() ? text : '')
  }
  const answer = `{% if message['role'] == 'assistant' %}{{ message['content'] + ${spelled(ends.slice(0, 1))} }}`
  const other = "{% else %}{% if not loop.first %}{{ '\\n' }}{% endif %}{{ message['content'] }}{% endif %}"
  return `{{ ${spelled(begins)} }}{% for message in messages %}${answer}${other}{% endfor %}`
}

export const systemPreamble = (system: string): string =>
  `{% if messages[0]['role'] != 'system' %}{% set messages = [{'role': 'system', 'content': ${literal(system)}}] + messages %}{% endif %}\n`

/** Does what `renderChat` does for the parts of tool use that a template drops. */
export function toolPreamble(chat: ChatTemplate): string {
  const { calls, results, definitions } = supportOf(chat)
  return statements([...(calls ? [] : CALLS), ...(results ? [] : RESULTS), ...(definitions ? [] : TOOLS)])
}

/** Replaces each message that meets a condition with one whose content the body leaves in `murmur.text`. */
const rewriting = (condition: string, body: readonly string[], role = "message['role']"): string[] => [
  "set murmur = namespace(messages=[], text='', role='')",
  'for message in messages',
  `if ${condition}`,
  ...body,
  `set murmur.messages = murmur.messages + [{'role': ${role}, 'content': murmur.text}]`,
  'else',
  'set murmur.messages = murmur.messages + [message]',
  'endif',
  "set murmur.role = message['role']",
  'endfor',
  'set messages = murmur.messages',
]

const CALLS = rewriting("message['tool_calls']", [
  "set murmur.text = message['content'] or ''",
  "for tool_call in message['tool_calls']",
  "set called = tool_call['function']",
  "set json = called['arguments'] if called['arguments'] is string else called['arguments'] | tojson",
  `set murmur.text = murmur.text + (${literal(HERMES.separator)} if murmur.text else '') + ${literal(HERMES.open)} + called['name'] + ${literal(HERMES.middle)} + json + ${literal(HERMES.close)}`,
  'endfor',
])

const RESULTS = rewriting(
  "message['role'] == 'tool'",
  [
    `set murmur.text = (murmur.text + '\\n' if murmur.role == 'tool' else '') + ${literal(RESULT.open)} + message['content'] + ${literal(RESULT.close)}`,
    "set murmur.messages = murmur.messages[:-1] if murmur.role == 'tool' else murmur.messages",
  ],
  "'user'",
)

const TOOLS = [
  'if tools',
  ...rewriting("message['role'] == 'user' and not murmur.text", [
    `set murmur.text = ${literal(DEFINITIONS.open)}`,
    'for tool in tools',
    "set murmur.text = murmur.text + (tool | tojson) + '\\n'",
    'endfor',
    `set murmur.text = murmur.text + ${literal(DEFINITIONS.close)} + message['content']`,
  ]),
  'set tools = none',
  'endif',
]
