import { Template } from '@huggingface/jinja'
import { MurmurError } from '../../../core/errors.ts'
import { runWithin } from '../../../core/time/run-within.ts'
import type { ChatTemplate, TemplateTokens } from './chat-template.ts'
import { PYTHON_FUNCTIONS, withPythonValues } from './python-values.ts'

/**
 * The deadline for rendering a conversation, in milliseconds. A template is code of a model's author, perhaps of
 * another peer, and may never end.
 */
const RENDERING_MS = 5000

/**
 * The chat template of a Hugging Face tokenizer: a Jinja template, which ends with the beginning of the answer.
 * @param adapt changes the parsed template
 * @throws Error if it is not valid
 */
export function jinjaChat(
  source: string,
  tokens: TemplateTokens,
  adapt: (program: object) => void = withPythonValues,
): ChatTemplate {
  // The engine's own function names months in the machine's language, and cannot be replaced by a variable.
  const template = new Template(`{% set strftime_now = english_strftime %}\n${source}`)
  adapt(template.parsed)
  const write: ChatTemplate = (given, { addGenerationPrompt = true, tools, variables, now = new Date() } = {}) => {
    // transformers passes None for both, which templates tell from undefined.
    const absent = { tools: null, documents: null }
    const own = {
      ...absent,
      ...tokens,
      ...variables,
      ...PYTHON_FUNCTIONS,
      english_strftime: (format: string) => strftime(now, format),
    }
    // It also passes reasoning under the older name, which LFM's templates read.
    const messages = given.map(each =>
      each.reasoning_content === undefined ? each : { thinking: each.reasoning_content, ...each },
    )
    const render = () =>
      template.render({ ...own, messages, ...(tools && { tools }), add_generation_prompt: addGenerationPrompt })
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

const MONTHS = 'January February March April May June July August September October November December'.split(' ')

function strftime(date: Date, format: string): string {
  const month = MONTHS[date.getMonth()]!
  const numbers = {
    Y: date.getFullYear(),
    m: date.getMonth() + 1,
    d: date.getDate(),
    H: date.getHours(),
    M: date.getMinutes(),
  }
  const parts: Record<string, number | string> = { ...numbers, B: month, b: month.slice(0, 3) }
  return format.replaceAll(/%([YmdHMBb%])/g, (_, key: string) => (key === '%' ? key : `${parts[key]}`.padStart(2, '0')))
}
