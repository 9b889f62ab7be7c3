/** A message of a conversation. */
export interface ChatMessage {
  role: 'system' | 'user' | 'assistant'
  content: string
}

/** A function that a model may call, as transformers hands it to templates. */
export interface Tool {
  type: 'function'
  function: { name: string; [key: string]: unknown }
}

export interface ToolCall {
  id?: string | undefined
  type: 'function'
  function: { name: string; arguments: object }
}

/** A message that may also call tools, or hold a tool's result. */
export interface TemplateMessage {
  role: ChatMessage['role'] | 'tool'
  content: string
  tool_calls?: readonly ToolCall[] | undefined
  tool_call_id?: string | undefined
  reasoning_content?: string | undefined
}

export interface ChatOptions {
  /**
   * Whether to append the start of an answer. False ends the text with the last message, as in training. @default true
   */
  addGenerationPrompt?: boolean
  /** The tools that the model may call. A template may ignore them: see `renderChat`. */
  tools?: readonly Tool[]
  /** Further variables of the template, such as `enable_thinking`. */
  variables?: Readonly<Record<string, unknown>> | undefined
  /** The time for templates that print the date. @default the time of the call */
  now?: Date
}

/** Writes a conversation as the text that a model continues with its answer. */
export interface ChatTemplate {
  (messages: readonly TemplateMessage[], options?: ChatOptions): string
  /** The Jinja source, as the model's files have it. Absent if they have none. */
  readonly source?: TemplateSource
}

interface TemplateSource extends TemplateTokens {
  jinja: string
}

/** The texts of special tokens that a template may name. */
export interface TemplateTokens {
  bos_token?: string | undefined
  eos_token?: string | undefined
}

/**
 * The format for models without a template, which continue any text: it writes the messages as they are. An answer
 * continues the line of its question, as the model wrote it; every other message begins a line.
 */
export const plainChat: ChatTemplate = messages =>
  messages.map(({ role, content }, i) => (i === 0 || role === 'assistant' ? content : `\n${content}`)).join('')
