import type { ChatMessage, ChatTemplate } from '../../compute/data/chat-template.ts'
import type { ModelTokens } from '../language-model.ts'

const MARK = 'MURMURMESSAGE'

/**
 * A Modelfile for a GGUF file beside it. Ollama does not run the file's Jinja template: it takes a similar one of its own, or none. So the
 * texts that the template puts around messages become a Go template.
 * @returns undefined if the template does more than that, or the name does not fit on a line
 */
export function ollamaModelfile(name: string, { chat, begins, tokenizer }: ModelTokens): string | undefined {
  const turns = textsAround(chat, ['user', 'assistant', 'user'])
  if (!turns || /\p{Cc}/u.test(name)) return undefined
  const [start = '', beforeAnswer = '', afterAnswer = '', end = ''] = turns
  // Where a template has no system role, such a message goes in front of the first question.
  const [beforeSystem = start, afterSystem = '\n\n'] = textsAround(chat, ['system', 'user']) ?? []
  const bos = tokenizer.decode(begins) // Ollama adds it itself
  const first = (text: string): string => literal(text.startsWith(bos) ? text.slice(bos.length) : text)
  const template = [
    `{{ if .System }}${first(beforeSystem)}{{ .System }}${literal(afterSystem)}{{ else }}${first(start)}{{ end }}`,
    '{{- range .Messages }}{{ if eq .Role "user" }}{{ .Content }}',
    `{{- else if eq .Role "assistant" }}${literal(beforeAnswer)}{{ .Content }}${literal(afterAnswer)}{{ end }}`,
    `{{- end }}${literal(end)}`,
  ]
  return `FROM ./${name}\nTEMPLATE """${template.join('\n')}"""\n`
}

/** What stands before, between and after such messages. Undefined if the template refuses, drops or repeats one. */
function textsAround(chat: ChatTemplate, roles: readonly ChatMessage['role'][]): string[] | undefined {
  try {
    const texts = chat(roles.map(role => ({ role, content: MARK }))).split(MARK)
    return texts.length === roles.length + 1 ? texts : undefined
  } catch {
    return undefined
  }
}

/** As a Go string, so that a system message can neither end the Modelfile's quotes nor act as a template. */
function literal(text: string): string {
  const escaped = text.replaceAll(/(?! )["\\\p{C}\p{Z}]/gu, character =>
    character === '\n' ? '\\n' : `\\U${character.codePointAt(0)!.toString(16).padStart(8, '0')}`,
  )
  return text && `{{ "${escaped}" }}`
}
