import { sha256Of } from '../../../core/bytes/sha256.ts'
import { isMapping } from '../../../core/settings/merge.ts'
import type { ChatOptions, Tool } from '../chat/chat-template.ts'
import { withNumbers } from '../chat/written-numbers.ts'
import { type DataFile, type DataRecord, type ReadSettings, readRecords } from '../files/data-file.ts'
import { ambiguousData, fieldFlag, invalidData, listSome, type Place } from '../files/invalid-data.ts'
import { booleanOf, conversationOf, isMessage, offeredTools, parsedCell, type Turn } from '../files/record-content.ts'
import { requireWithinLimits } from '../files/record-limits.ts'
import { findColumn, normalised } from '../files/record-schema.ts'
import { toolsOf, withoutForeignArguments } from '../files/record-tools.ts'
import { verdictOf, wordOf } from '../files/row-marks.ts'
import { isBookkeeping } from '../files/unread-columns.ts'
import { openRedactor } from '../personal/open-redactor.ts'
import type { Detail } from '../personal/redactor.ts'

/** An example before any template is applied. */
export interface Conversation extends Pick<ChatOptions, 'variables'>, Pick<DataRecord, 'doubt'> {
  turns: Turn[]
  tools: Tool[]
  place: Place
  /** Whether the example's record is marked as a bad answer. */
  isRejected: boolean
  /** Whether a list or object in the record became JSON text. */
  hasStructure: boolean
  /** The record's columns and message keys that the example does not use. */
  unread: string[]
  /** The personal details as they were written; absent if nothing is scanned. */
  details?: Detail[]
}

/**
 * Yields a file's records as conversations.
 * @throws MurmurError `DATA_INVALID`
 */
export async function* readExamples(
  file: DataFile,
  settings: ReadSettings,
  onRead?: (bytes: number) => void,
): AsyncGenerator<Conversation> {
  const redactor = await openRedactor(settings.redaction)
  for await (const record of readRecords(file, settings, onRead)) {
    const values = file.format === 'json' ? record.values : withParsedLists(record)
    const example = exampleOf({ ...record, values }, settings)
    // A total below the ratings has no answer.
    const isGood = ratingOf(
      record,
      file,
      settings,
      example.turns.some(({ isTrained }) => isTrained),
    )
    const unread = example.unread.filter(name => name !== record.schema.rating || isGood === undefined)
    const read = { ...example, unread, isRejected: isGood === false }
    yield redactor ? Object.assign(read, redactor.conversation(read)) : read
  }
}

function exampleOf(record: DataRecord, settings: ReadSettings): Omit<Conversation, 'isRejected'> {
  const {
    schema: { columns },
    place,
    doubt,
  } = record
  const found = { unread: [...record.unread], hasStructure: false }
  const onUnread = (name: string): void => void found.unread.push(name)
  const tools = offeredTools(record.values, columns, place, onUnread)
  let { values } = record
  // OpenAI's preferences have a whole request as their prompt.
  const request = columns.prompt && values[columns.prompt]
  if (isMapping(request) && Array.isArray(request.messages) && request.messages.some(isMessage)) {
    const { messages, tools: offered, ...rest } = request
    values = { ...values, [columns.prompt!]: messages }
    tools.push(...toolsOf(offered, place, onUnread))
    found.unread.push(
      ...Object.keys(rest)
        .filter(key => !isBookkeeping(key))
        .map(key => `${key} in ${columns.prompt}`),
    )
  }
  const turns = conversationOf(values, columns, place, {
    onUnread,
    onStructure() {
      found.hasStructure = true
    },
  })
  if (settings.fields?.reasoning === 'none') for (const turn of turns) delete turn.reasoning_content
  return {
    turns: answersOnly(turns.map(turn => withoutForeignArguments(turn, tools))),
    tools,
    variables: variablesOf(record),
    place,
    doubt,
    ...found,
  }
}

/** Whether the answer is good; undefined if the record has no rating. @throws MurmurError `DATA_INVALID` */
function ratingOf(
  { values, schema, place }: DataRecord,
  { isRated }: DataFile,
  settings: ReadSettings,
  hasAnswer: boolean,
): boolean | undefined {
  const { rating: column } = schema
  if (column === undefined) return undefined
  const value = values[column]
  const flag = booleanOf(value === '' || (value ?? true))
  if (!hasAnswer) return true
  const found = (): string => `the column ${listSome([column])} holds "${listSome([wordOf(value)])}"`
  if (normalised(column) === 'kto_tag' || findColumn([column], settings.fields?.rating)) {
    if (verdictOf(value) !== undefined) return verdictOf(value)
    throw invalidData(place, `${found()}, but a rating is true, 1, yes or good, or else false, 0, -1, no or bad`)
  }
  if (isRated === false) return undefined
  // TRL's unpaired preferences.
  if (flag !== undefined && schema.name === 'prompt and completion' && normalised(column) === 'label') return flag
  if (verdictOf(value) !== false) return undefined
  throw ambiguousData(
    place,
    `${found()}, which may mark a bad answer or be a class. To skip such rows, pass ${fieldFlag('rating', column)}; to use every row, ${fieldFlag('rating', 'none')}`,
  )
}

/**
 * Hashes a conversation to 52 bits that depend on neither the file's format nor the template, which may print the date.
 */
export function contentHash({ turns, tools }: Conversation): number {
  const messages = turns.map(turn => [turn.role, turn.content, turn.tool_calls?.map(call => call.function)])
  return Number.parseInt(sha256Of(withNumbers(JSON.stringify([messages, tools]))).slice(0, 13), 16)
}

/** Parses the cells that hold lists of messages, which a table can store only as text. */
function withParsedLists({ values, schema: { columns }, place }: DataRecord): DataRecord['values'] {
  const lists = [columns.prompt, columns.completion, columns.messages].flatMap(name => {
    const cell = name && values[name]
    if (typeof cell !== 'string' || !/^\s*(\[\s*)?\{/.test(cell)) return []
    if (!/["'](role|from)["']\s*:\s*["'](system|user|human|assistant|gpt)["']/.test(cell)) return []
    const list = parsedCell(cell)
    requireWithinLimits(list, place)
    if (list) return [[name, list]]
    throw invalidData(
      place,
      `expected a JSON list of messages in "${name}": from Python, write it with json.dumps, or save JSONL`,
    )
  })
  return { ...values, ...Object.fromEntries(lists) }
}

function variablesOf({ values, schema: { columns }, place }: DataRecord): Conversation['variables'] {
  const cell = columns.variables && values[columns.variables]
  if (!cell) return undefined
  const variables = parsedCell(cell)
  if (isMapping(variables)) return variables
  throw invalidData(place, `expected a JSON object in "${columns.variables}"`)
}

/** Leaves empty messages, and those that answer nothing, out of the loss: they are not worth learning. */
function answersOnly(turns: readonly Turn[]): Turn[] {
  const first = turns.findIndex(({ role, content }) => role !== 'system' && content.trim() !== '')
  return turns.map((turn, i) => ({
    ...turn,
    isTrained: turn.isTrained && i > first && (turn.content.trim() !== '' || 'tool_calls' in turn),
  }))
}
