/** A message of a conversation. */
export interface ChatMessage {
  role: 'system' | 'user' | 'assistant'
  content: string
}

/** Writes a conversation as the text that a model continues with its answer. */
export interface ChatTemplate {
  /** @param options `addGenerationPrompt: false` ends the text with the last message, as in training */
  (messages: readonly ChatMessage[], options?: { addGenerationPrompt?: boolean }): string
  /** As the model's files have it, in Jinja. Absent where they have none. */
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
 * For models without a template, which continue any text: the messages as they are. An answer continues the line of its question, as
 * the model wrote it; every other message begins a line.
 */
export const plainChat: ChatTemplate = messages =>
  messages.map(({ role, content }, i) => (i === 0 || role === 'assistant' ? content : `\n${content}`)).join('')
