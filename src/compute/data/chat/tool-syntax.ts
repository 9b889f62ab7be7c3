import { withNumbers } from './written-numbers.ts'

/** How a model spells a tool call: `open`, the name, `middle`, the arguments in JSON, `close`. */
export interface CallSyntax {
  open: string
  middle: string
  close: string
  /** The start of `open` that never occurs in ordinary text. Without one, an answer has at most one call. */
  tag?: string
  /** The text in front of a call that follows text or another call. */
  separator: string
}

/** The syntax of calls in Hermes, Qwen and SmolLM3. */
export const HERMES: CallSyntax = {
  tag: '<tool_call>',
  open: '<tool_call>\n{"name": "',
  middle: '", "arguments": ',
  close: '}\n</tool_call>',
  separator: '\n',
}

const LLAMA_3: CallSyntax = { open: '{"name": "', middle: '", "parameters": ', close: '}', separator: '' }

export const CALL_SYNTAXES: readonly CallSyntax[] = [HERMES, LLAMA_3]

/** Returns the text of a call in front of its arguments. */
export const callHead = ({ open, middle }: CallSyntax, name: string): string => open + name + middle

export const callText = (syntax: CallSyntax, call: { name: string; arguments: object }): string =>
  callHead(syntax, call.name) + spacedJson(call.arguments) + syntax.close

/** JSON on one line, with the spaces of the `tojson` filter in transformers' templates. */
export const spacedJson = (value: object): string =>
  withNumbers(JSON.stringify(value, null, 1)).replaceAll(/(,?)\n */g, (_, comma) => comma && ', ')
