import * as z from 'zod'
import { keyDocumentation } from '../../../core/settings/setting.ts'
import { withoutEscapes } from './invalid-data.ts'

const column = (description: string) =>
  z.string().min(1).max(200).optional().register(keyDocumentation, { description })

/** The setting that names columns which are not recognised by themselves. */
export const fieldSettings = z
  .strictObject({
    prompt: column("Column of the user's message."),
    completion: column('Column of the answer to train on.'),
    messages: column('Column of a whole conversation.'),
    text: column('Column of a document.'),
  })
  .refine(fields => ['completion,prompt', 'messages', 'text'].includes(Object.keys(fields).toSorted().join()), {
    message: '`prompt` and `completion`, or `messages`, or `text`',
  })

export type Fields = z.output<typeof fieldSettings>

/** The field of a record for each role. `input` follows the prompt, as in Alpaca. */
export type Columns = Partial<Record<keyof Fields | 'input' | 'system' | 'history' | 'tools' | 'functions', string>>

export interface RecordSchema {
  name: string
  columns: Columns
}

/** In order of precedence: Alpaca files often have a rendered `text` too, and chat files a `prompt`. */
const KNOWN: readonly (RecordSchema & { optional?: Columns })[] = [
  { name: 'OpenAI messages', columns: { messages: 'messages' } },
  { name: 'ShareGPT', columns: { messages: 'conversations' } },
  {
    name: 'Alpaca',
    columns: { prompt: 'instruction', completion: 'output' },
    optional: { input: 'input', history: 'history' },
  },
  { name: 'Alpaca', columns: { prompt: 'instruction', completion: 'response', input: 'input' } },
  { name: 'Alpaca', columns: { prompt: 'instruction', completion: 'response' }, optional: { input: 'context' } },
  { name: 'prompt and completion', columns: { prompt: 'prompt', completion: 'completion' } },
  { name: 'prompt and response', columns: { prompt: 'prompt', completion: 'response' } },
  { name: 'text', columns: { text: 'text' } },
]

/**
 * How to read a record with these field names, in any letter case. Sites bring different files, so one without the run's `fields` may
 * have a known schema instead, if that gives the same kind of data.
 */
export function schemaOf(names: readonly string[], fields?: Fields): RecordSchema | undefined {
  const present = (columns: Columns): Columns =>
    Object.fromEntries(
      Object.entries(columns).flatMap(([role, wanted]) => {
        const name = names.find(each => each === wanted) ?? names.find(each => normalised(each) === normalised(wanted))
        return name === undefined ? [] : [[role, name]]
      }),
    )
  const candidates: typeof KNOWN = fields
    ? [{ name: 'data.fields', columns: fields }, ...KNOWN.filter(({ columns }) => !columns.text === !fields.text)]
    : KNOWN
  const found = candidates.find(({ columns }) => Object.keys(present(columns)).length === Object.keys(columns).length)
  if (!found) return undefined
  const optional = found.columns.text || found.columns === fields ? {} : { system: 'system', ...found.optional }
  const tools = found.columns.messages || 'system' in optional ? { tools: 'tools', functions: 'functions' } : {}
  return { name: found.name, columns: present({ ...found.columns, ...optional, ...tools }) }
}

const normalised = (name: string): string => name.trim().toLowerCase().normalize()

/** Completes "expected ...". */
export function expectedFields(fields?: Fields, isExample = fields !== undefined): string {
  const named = fields
    ? `${withoutEscapes(Object.values(fields).flat().join(' and '))}, which data.fields names, or else `
    : ''
  if (fields?.text) return `${named}text; name another with --set data.fields.text=A`
  return `${named}${isExample ? '' : 'text, '}messages, conversations, instruction and output, or prompt and completion; name others with --set 'data.fields={prompt: A, completion: B}'`
}
