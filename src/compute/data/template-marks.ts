import type { TextFormat } from './text-format.ts'

/** Recognises text to which a chat template has been applied already. */
export interface TemplateMarks {
  hasMarkers(text: string): boolean
  /** The text as a complete prompt, if it ends where the template's answer begins. */
  asPrompt(text: string): string | undefined
}

const PROBE = 'probed-question'

/** Matches a template's markers, such as <|im_start|> and [INST]. It skips HTML's <s>, and the <think> of answers. */
const MARKER = /<(?!\/?(?:s|think)>)[^<>\s]+>|\[\/?[A-Z_]+\]/g

export async function templateMarks({ template }: TextFormat): Promise<TemplateMarks> {
  const [before = '', after = ''] = template ? (await probe(template)).split(PROBE) : []
  const begin = template?.bos_token && before.startsWith(template.bos_token) ? template.bos_token : ''
  const markers = [...new Set((before.slice(begin.length) + after).match(MARKER))]
  const hasMarkers = (text: string): boolean => markers.some(marker => text.includes(marker))
  const ending = after.trimEnd()
  return {
    hasMarkers,
    asPrompt: text =>
      text.trimEnd().endsWith(ending) && hasMarkers(ending)
        ? (text.startsWith(begin) ? '' : begin) + text.trimEnd() + after.slice(ending.length)
        : undefined,
  }
}

async function probe({ jinja, ...tokens }: NonNullable<TextFormat['template']>): Promise<string> {
  const { jinjaChat } = await import('./jinja-chat.ts')
  try {
    return jinjaChat(jinja, tokens)([{ role: 'user', content: PROBE }])
  } catch {
    return '' // a record that it refuses is reported with its line
  }
}
