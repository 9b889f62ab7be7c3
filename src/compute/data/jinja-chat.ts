import { Template } from '@huggingface/jinja'
import { MurmurError } from '../../core/errors.ts'
import { runWithin } from '../../core/run-within.ts'
import type { ChatTemplate, TemplateTokens } from './chat-template.ts'

/** Milliseconds for a conversation. A template is code of a model's author, perhaps of another peer, and may never end. */
const RENDERING_MS = 5000

/**
 * The chat template of a Hugging Face tokenizer: a Jinja template, which ends with the beginning of the answer.
 * @throws Error if it is not valid
 */
export function jinjaChat(source: string, tokens: TemplateTokens): ChatTemplate {
  const template = new Template(source)
  const write: ChatTemplate = (messages, { addGenerationPrompt = true, tools } = {}) => {
    const render = () =>
      template.render({ ...tokens, messages, ...(tools && { tools }), add_generation_prompt: addGenerationPrompt })
    try {
      return runWithin(RENDERING_MS, render)
    } catch (cause) {
      // Some refuse a system message, or roles that do not alternate.
      const message = `The model's chat template refuses the conversation: ${(cause as Error).message}`
      throw new MurmurError({ code: 'USAGE', message, cause })
    }
  }
  return Object.assign(write, { source: { jinja: source, ...tokens } })
}
