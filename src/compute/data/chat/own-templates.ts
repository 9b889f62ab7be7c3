import type { Tokenizer } from '../tokenizers/tokenizer.ts'
import type { ChatTemplate } from './chat-template.ts'
import type { TextFormat } from './text-format.ts'
import { DEFINITIONS, RESULT, supportOf } from './tool-chat.ts'
import { HERMES } from './tool-syntax.ts'

// What training adds to a model's chat template, in Jinja, so that transformers and llama.cpp build the same prompts from an export.

/** Writes a text as a Jinja literal. Jinja engines agree on few escapes. */
export const literal = (text: string): string =>
  `'${text.replaceAll(/['\\]/g, '\\$&').replaceAll('\n', '\\n').replaceAll('\r', '\\r')}'`

export const statements = (lines: readonly string[]): string => lines.map(line => `{% ${line} %}\n`).join('')

/** Writes a Jinja template for a model that has none: `plainChat`, with the end token after each answer. */
export function plainTemplate(tokenizer: Tokenizer, { begins, ends }: TextFormat): string {
  const spelled = (tokens: readonly number[]): string => {
    const text = tokenizer.decode(tokens)
    return literal(tokenizer.encode(text).join() === tokens.join() ? text : '')
  }
  const answer = `{% if message['role'] == 'assistant' %}{{ message['content'] + ${spelled(ends.slice(0, 1))} }}`
  const other = "{% else %}{% if not loop.first %}{{ '\\n' }}{% endif %}{{ message['content'] }}{% endif %}"
  return `{{ ${spelled(begins)} }}{% for message in messages %}${answer}${other}{% endfor %}`
}

/**
 * Writes Jinja for a message's content as text, with its parts joined as `murmur serve` does. A loop over them would
 * make vLLM send parts to every template.
 */
const textOf = (content: string): string =>
  `(${content} if ${content} is string else ((${content} or []) | selectattr('type', 'equalto', 'text') | map(attribute='text') | join('\\n')))`

const TEXT = textOf("message['content']")

/** Writes Jinja that supplies the system message. Chat pages send a blank one where their user wrote none. */
export const systemPreamble = (system: string | undefined): string =>
  statements([
    "if messages and messages[0]['role'] == 'system'",
    `set murmur_system = ${textOf("messages[0]['content']")}`,
    'if not (murmur_system | trim) and messages | length > 1',
    'set messages = messages[1:]',
    'endif',
    'endif',
    ...(system === undefined
      ? []
      : [
          "if messages and messages[0]['role'] != 'system'",
          `set messages = [{'role': 'system', 'content': ${literal(system)}}] + messages`,
          'endif',
        ]),
  ])

/** Does what `renderChat` does for the parts of tool use that a template drops. */
export function toolPreamble(chat: ChatTemplate): string {
  const { calls, results, definitions } = supportOf(chat)
  return statements([...(calls ? [] : CALLS), ...(results ? [] : RESULTS), ...(definitions ? [] : TOOLS)])
}

/** Replaces each message that meets a condition with one whose content the body leaves in `murmur.text`. */
const rewriting = (
  condition: string,
  body: readonly string[],
  { role = "message['role']", content = 'murmur.text' }: { role?: string; content?: string } = {},
): string[] => [
  "set murmur = namespace(messages=[], text='', role='')",
  'for message in messages',
  `if ${condition}`,
  ...body,
  "if message['reasoning_content']",
  `set murmur.messages = murmur.messages + [{'role': ${role}, 'content': ${content}, 'reasoning_content': message['reasoning_content'], 'thinking': message['reasoning_content']}]`,
  'else',
  `set murmur.messages = murmur.messages + [{'role': ${role}, 'content': ${content}}]`,
  'endif',
  'else',
  'set murmur.messages = murmur.messages + [message]',
  'endif',
  "set murmur.role = message['role']",
  'endfor',
  'set messages = murmur.messages',
]

const CALLS = rewriting("message['tool_calls']", [
  `set murmur.text = ${TEXT}`,
  "for tool_call in message['tool_calls']",
  "set called = tool_call['function']",
  "set json = called['arguments'] if called['arguments'] is string else called['arguments'] | tojson",
  `set murmur.text = murmur.text + (${literal(HERMES.separator)} if murmur.text else '') + ${literal(HERMES.open)} + called['name'] + ${literal(HERMES.middle)} + json + ${literal(HERMES.close)}`,
  'endfor',
])

const RESULTS = rewriting(
  "message['role'] == 'tool'",
  [
    `set murmur.text = (murmur.text + '\\n' if murmur.role == 'tool' else '') + ${literal(RESULT.open)} + ${TEXT} + ${literal(RESULT.close)}`,
    "set murmur.messages = murmur.messages[:-1] if murmur.role == 'tool' else murmur.messages",
  ],
  { role: "'user'" },
)

const TOOLS = [
  'if tools',
  ...rewriting(
    "message['role'] == 'user' and not murmur.text",
    [
      `set murmur.text = ${literal(DEFINITIONS.open)}`,
      'for tool in tools',
      "set murmur.text = murmur.text + (tool | tojson) + '\\n'",
      'endfor',
      `set murmur.text = murmur.text + ${literal(DEFINITIONS.close)}`,
      "set murmur_is_text = message['content'] is string or not ((message['content'] or []) | rejectattr('type', 'equalto', 'text') | list)",
    ],
    {
      content: `(murmur.text + ${TEXT} if murmur_is_text else [{'type': 'text', 'text': murmur.text}] + message['content'])`,
    },
  ),
  'set tools = none',
  'endif',
]
