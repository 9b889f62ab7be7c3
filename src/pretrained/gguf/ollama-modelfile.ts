import type { ChatMessage, ChatTemplate } from '../../compute/data/chat/chat-template.ts'
import type { ModelTokens } from '../language-model.ts'
import { sharedSampling } from './stored-sampling.ts'

const MARK = 'MURMURMESSAGE'
const SYSTEM = 'MURMURSYSTEM'

/** The texts that a chat template puts around messages. */
interface Frame {
  start: string
  beforeAnswer: string
  afterAnswer: string
  /** The text in front of the last question. Mistral's templates put the system message there. */
  beforeLast: string
  end: string
}

export interface Modelfile {
  content: string
  /** Renders the prompts that the Modelfile's template gives. */
  chat: ChatTemplate
}

/** Longer chats than the examples should fit too, and an 8B model's KV cache for this many tokens takes 1 GB. */
const LEAST_CONTEXT = 8192

/**
 * Returns the context for a trained model. Ollama's own depends on the GPU, and on most it silently cuts prompts to
 * 4,096 tokens. The model's whole context could take tens of gigabytes, so this leaves room for twice the trained one.
 */
export const ollamaContext = (trained: number, most: number): number =>
  Math.min(most, Math.max(LEAST_CONTEXT, 2 * trained))

/**
 * Builds an Ollama Modelfile for a GGUF file beside it. Ollama runs the file's Jinja template only if that has tools or
 * thinking, and not at all before version 0.30. So the texts that the template puts around messages become a Go template.
 * @param context the length of a conversation in tokens. @default Ollama chooses
 * @returns undefined if the template does more than that, or the name does not fit on a line
 */
export function ollamaModelfile(
  name: string,
  { chat, begins, tokenizer, generation }: ModelTokens,
  context?: number,
): Modelfile | undefined {
  const plain = frameOf(chat, [])
  if (!plain || /\p{Cc}/u.test(name)) return undefined
  const found = frameOf(chat, [{ role: 'system', content: SYSTEM }])
  // Where a template has no system role, such a message goes in front of the first question.
  const { start, beforeLast } =
    found && (found.start + found.beforeLast).includes(SYSTEM)
      ? found
      : { ...plain, start: `${plain.start}${SYSTEM}\n\n` }
  const bos = tokenizer.decode(begins) // Ollama adds it itself
  const withoutBos = (text: string): string => (text.startsWith(bos) ? text.slice(bos.length) : text)
  const either = (withSystem: string, without: string, system: string): string =>
    `{{ if ${system} }}${withSystem.split(SYSTEM).map(literal).join(`{{ ${system} }}`)}{{ else }}${literal(without)}{{ end }}`
  const last =
    (beforeLast || plain.beforeLast) &&
    `{{ if eq (len (slice $.Messages $i)) 1 }}${either(beforeLast, plain.beforeLast, '$.System')}{{ end }}`
  const template = [
    either(withoutBos(start), withoutBos(plain.start), '.System'),
    `{{- range ${last && '$i, $_ := '}.Messages }}{{ if eq .Role "user" }}${last}{{ .Content }}`,
    `{{- else if eq .Role "assistant" }}${literal(plain.beforeAnswer)}{{ .Content }}${literal(plain.afterAnswer)}{{ end }}`,
    `{{- end }}${literal(plain.end)}`,
  ]
  const parameters = sharedSampling(generation).map(({ ollama, value }) => `PARAMETER ${ollama} ${value}\n`)
  if (context) parameters.unshift(`PARAMETER num_ctx ${context}\n`)
  return {
    content: `FROM ./${name}\nTEMPLATE """${template.join('\n')}"""\n${parameters.join('')}`,
    chat: framed(plain, { ...plain, start, beforeLast }),
  }
}

/** Returns a chat template that renders what the Go template does. */
const framed =
  (plain: Frame, withSystem: Frame): ChatTemplate =>
  messages => {
    const system = messages.find(({ role }) => role === 'system')?.content
    const { start, beforeAnswer, afterAnswer, beforeLast, end } = system ? withSystem : plain
    const filled = (text: string): string => text.split(SYSTEM).join(system)
    const turns = messages.map(({ role, content }, i) => {
      if (role === 'user') return (i === messages.length - 1 ? filled(beforeLast) : '') + content
      return role === 'assistant' ? beforeAnswer + content + afterAnswer : ''
    })
    return filled(start) + turns.join('') + end
  }

/**
 * Finds a template's frame by rendering marked messages. Three questions tell the first from the last, and both from
 * the others. Returns undefined if the template refuses, drops or repeats a message.
 */
function frameOf(chat: ChatTemplate, first: readonly ChatMessage[]): Frame | undefined {
  const roles = ['user', 'assistant', 'user', 'assistant', 'user'] as const
  try {
    const texts = chat([...first, ...roles.map(role => ({ role, content: MARK }))]).split(MARK)
    if (texts.length !== roles.length + 1) return undefined
    const [start = '', beforeAnswer = '', afterAnswer = '', , afterLastAnswer = '', end = ''] = texts
    const beforeLast = afterLastAnswer.startsWith(afterAnswer) ? afterLastAnswer.slice(afterAnswer.length) : ''
    return { start, beforeAnswer, afterAnswer, beforeLast, end }
  } catch {
    return undefined
  }
}

/**
 * Quotes text as a Go string, so that a system message can neither end the Modelfile's quotes nor act as a template.
 */
function literal(text: string): string {
  const escaped = text.replaceAll(/(?! )["\\\p{C}\p{Z}]/gu, character =>
    character === '\n' ? '\\n' : `\\U${character.codePointAt(0)!.toString(16).padStart(8, '0')}`,
  )
  return text && `{{ "${escaped}" }}`
}
