import * as z from 'zod'
import { keyDocumentation } from '../../../core/settings/setting.ts'
import { withoutEscapes } from './invalid-data.ts'
import { mayBeSplitColumn } from './split-names.ts'

const name = () => z.string().min(1).max(200)
const column = (description: string) => name().optional().register(keyDocumentation, { description })

/** Keys of `data.fields` that go with any format. */
const EXTRAS = ['rating', 'split', 'reasoning'] as const

type Extra = (typeof EXTRAS)[number]

const isRole = (key: string): boolean => !EXTRAS.includes(key as Extra)

/** The setting that names columns which are not recognised by themselves. */
export const fieldSettings = z
  .strictObject({
    prompt: z
      .union([name(), z.array(name()).min(1).max(50)])
      .optional()
      .register(keyDocumentation, {
        description: "Column of the user's message, or several, which are joined by empty lines.",
      }),
    completion: column('Column of the answer to train on.'),
    messages: column('Column of a whole conversation.'),
    system: column('Column of the system message.'),
    text: column('Column of a document.'),
    rating: column('Column in which false, 0, -1, no or bad marks an answer to skip; or `none`.'),
    split: column('Column that says train, validation or test; `names` for those of files and sheets; or `none`.'),
    reasoning: column('Column of the reasoning before the last answer; `none` also ignores that in messages.'),
  })
  .refine(
    fields =>
      /^((completion,prompt|messages)(,system)?|text|)$/.test(Object.keys(fields).filter(isRole).toSorted().join()),
    {
      message: '`prompt` and `completion`, or `messages`, or `text`; the first two may have `system`',
    },
  )

export type Fields = z.output<typeof fieldSettings>

/** Returns the keys of `data.fields` that stand in for a known format, or undefined if there are none. */
export function contentFields(fields: Fields = {}): Omit<Fields, Extra> | undefined {
  const roles = Object.entries(fields).filter(([key]) => isRole(key))
  return roles.length > 0 ? Object.fromEntries(roles) : undefined
}

/** Returns the columns that the keys in `EXTRAS` name. */
export const extraColumns = (fields: Fields = {}): string[] =>
  EXTRAS.flatMap(key => fields[key] ?? []).filter(name => name !== 'none' && name !== 'names')

/**
 * Merges two `data.fields`. Naming only a rating retains the earlier prompt and completion, and the other way round.
 */
export function mergeFields(before: Fields | undefined, now: Fields | undefined): Fields | undefined {
  if (!before || !now) return now ?? before
  return {
    ...Object.fromEntries(Object.entries(before).filter(([key]) => !isRole(key) || !contentFields(now))),
    ...now,
  }
}

/** The field of a record for each role. `input` follows the prompt, as in Alpaca. */
type Roles = Partial<
  Record<Exclude<keyof Fields, 'rating' | 'split'> | 'input' | 'history' | 'tools' | 'functions' | 'variables', string>
>

export interface Columns extends Roles {
  /** Further parts of the prompt. */
  context?: string[]
}

export interface RecordSchema {
  name: string
  columns: Columns
  /** A column that may mark bad answers, as in unpaired preferences. */
  rating?: string | undefined
  /** The column that `data.fields.split` names; false for none. */
  split?: string | false | undefined
}

export const columnsRead = ({ columns }: RecordSchema): string[] => Object.values(columns).flat()

interface KnownSchema {
  name: string
  columns: Roles
  optional?: Roles
}

interface SchemaSettings {
  fields?: Fields | undefined
  trainLabels?: boolean | undefined
  /** Whether `contents` holds Vertex AI's messages, which its name alone does not tell. @default false */
  isVertex?: boolean
}

/**
 * The known formats in order of precedence: Alpaca files often have a rendered `text` too, and chat files a `prompt`.
 */
const KNOWN: readonly KnownSchema[] = [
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
]
const TEXT: KnownSchema = { name: 'text', columns: { text: 'text' } }
const PREFERENCES: KnownSchema = {
  name: 'ShareGPT preferences',
  columns: { prompt: 'conversations', completion: 'chosen' },
}
const CHAT_PREFERENCES: KnownSchema = { name: 'preferences', columns: { prompt: 'messages', completion: 'chosen' } }
const IMPLICIT_PROMPT: KnownSchema = { name: 'preferences', columns: { messages: 'chosen' } }
const OTHER_PREFERENCES: readonly KnownSchema[] = [
  { name: 'preferences', columns: { prompt: 'prompt', completion: 'chosen' } },
  { name: 'preferences', columns: { prompt: 'instruction', completion: 'chosen' }, optional: { input: 'input' } },
  { name: 'OpenAI preferences', columns: { prompt: 'input', completion: 'preferred_output' } },
]
const PAIRS: readonly KnownSchema[] = [
  {
    name: 'question and answer',
    columns: { prompt: 'question', completion: 'answer' },
    optional: { input: 'context' },
  },
  { name: 'input and output', columns: { prompt: 'input', completion: 'output' } },
]
const LABELS = ['label_text', 'label']
/**
 * These names mean a label only by themselves. Beside further columns, such as a title, they are a document's metadata.
 */
const LONE_LABELS = ['labels', 'category', 'class', 'intent', 'sentiment', 'target']

function labelledSchemas(names: readonly string[]): KnownSchema[] {
  const content = names.filter(
    name => !/^(|id|idx|index|unnamed: 0|__index_level_0__)$/.test(normalised(name)) && !mayBeSplitColumn(name),
  )
  return LABELS.concat(content.length === 2 ? LONE_LABELS : []).map(completion => ({
    name: 'text and label',
    columns: { prompt: 'text', completion },
  }))
}

function knownSchemas(names: readonly string[], { trainLabels, isVertex }: SchemaSettings): KnownSchema[] {
  const known = [
    PREFERENCES,
    ...KNOWN,
    ...(trainLabels ? [...PAIRS, ...labelledSchemas(names), TEXT] : [TEXT, ...PAIRS]),
  ]
  // Any further column may hold the prompt.
  const isImplicit = names.every(name => /^id$|chosen|rejected/.test(normalised(name)))
  const vertex = isVertex ? [vertexSchema(names)] : []
  return [CHAT_PREFERENCES, ...known, ...OTHER_PREFERENCES, ...(isImplicit ? [IMPLICIT_PROMPT] : []), ...vertex]
}

function vertexSchema(names: readonly string[]): KnownSchema {
  const system = ['systemInstruction', 'system_instruction'].find(name => findColumn(names, name)) ?? 'system'
  return { name: 'Vertex AI', columns: { messages: 'contents' }, optional: { system } }
}

/**
 * How to read a record with these field names, in any letter case. Sites bring different files, so one without the run's `fields` may
 * have a known schema instead, if that gives the same kind of data.
 */
export function schemaOf(names: readonly string[], settings: SchemaSettings): RecordSchema | undefined {
  const schema = contentSchema(names, settings)
  const { fields = {} } = settings
  if (!schema) return undefined
  const [rating, split, reasoning] = EXTRAS.map(key => fields[key] !== 'none' && findColumn(names, fields[key]))
  const divided = { ...schema, ...(split !== undefined && fields.split !== 'names' && { split }) }
  if (schema.columns.text) return divided
  return {
    ...divided,
    columns: { ...schema.columns, ...(reasoning && { reasoning }) },
    rating: (rating ?? schema.rating) || undefined,
  }
}

export const findColumn = (names: readonly string[], wanted: string | undefined): string | undefined =>
  wanted && (names.find(each => each === wanted) ?? names.find(each => normalised(each) === normalised(wanted)))

function contentSchema(names: readonly string[], settings: SchemaSettings): RecordSchema | undefined {
  const fields = contentFields(settings.fields)
  const find = (wanted: string): string[] => [findColumn(names, wanted) ?? []].flat()
  const present = (roles: Roles): Roles =>
    Object.fromEntries(
      Object.entries(roles).flatMap(([role, wanted]) => (wanted ? find(wanted) : []).map(name => [role, name])),
    )
  const fits = (wanted: Fields): boolean =>
    Object.values(wanted)
      .flat()
      .every(name => find(name).length > 0)
  const [prompt, ...more] = [fields?.prompt ?? []].flat()
  const isNamed = fields !== undefined && fits(fields)
  const found: KnownSchema | undefined = isNamed
    ? { name: 'data.fields', columns: { ...fields, prompt } }
    : knownSchemas(names, settings).find(({ columns }) => (!fields || !columns.text === !fields.text) && fits(columns))
  if (!found || found.columns.text) return found && { name: found.name, columns: present(found.columns) }
  const isChat = /^(messages|conversations?|prompt)$/i.test(prompt ?? '')
  const columns = present({
    ...found.columns,
    ...(!isNamed && { system: 'system', ...found.optional }),
    ...((!isNamed || fields.messages || isChat) && { tools: 'tools', functions: 'functions' }),
    variables: 'chat_template_kwargs',
  })
  const unused = (wanted: readonly string[]): string[] =>
    wanted.flatMap(find).filter(name => !Object.values(columns).includes(name))
  const context = unused(isNamed ? more : found.name === 'Alpaca' ? ['context'] : [])
  const [rating] = unused(ratingColumns(columns)).filter(name => !context.includes(name))
  return { name: found.name, columns: { ...columns, ...(context.length > 0 && { context }) }, rating }
}

/**
 * Returns the columns that may rate an answer. Beside an explanation or a category there are none, because `label` may
 * then state a fact about the prompt.
 */
const ratingColumns = ({ completion = 'completion' }: Roles): string[] =>
  /^(completion|response|output|answer)$/.test(normalised(completion)) ? ['kto_tag', 'label', 'rating'] : []

export const normalised = (name: string): string => name.trim().toLowerCase().normalize()

/** Lists the fields that a record may have, to complete an error that begins with "expected". */
export function expectedFields(given?: Fields, isExample = contentFields(given) !== undefined): string {
  const fields = contentFields(given)
  const named = fields
    ? `${withoutEscapes(Object.values(fields).flat().join(' and '))}, which data.fields names, or else `
    : ''
  if (fields?.text) return `${named}text; name another with --set data.fields.text=A`
  return `${named}${isExample ? '' : 'text, '}messages, conversations, instruction and output, or prompt and completion; name others with --set 'data.fields={prompt: A, completion: B}'`
}
