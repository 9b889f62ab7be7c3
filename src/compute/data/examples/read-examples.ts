import { isMapping } from '../../../core/settings/merge.ts'
import { sha256Of } from '../../../core/sha256.ts'
import type { ChatOptions, Tool } from '../chat-template.ts'
import { type DataFile, type DataRecord, type ReadSettings, readRecords } from '../files/data-file.ts'
import { invalidData, type Place } from '../files/invalid-data.ts'
import { readsBefore } from '../files/reader-version.ts'
import { booleanOf, conversationOf, offeredTools, parsedCell, type Turn } from '../files/record-content.ts'
import { requireWithinLimits } from '../files/record-limits.ts'
import { withoutForeignArguments } from '../files/record-tools.ts'
import { isBadRating } from '../files/row-marks.ts'
import { withNumbers } from '../written-numbers.ts'

/** An example before any template is applied. */
export interface Conversation extends Pick<ChatOptions, 'variables'>, Pick<DataRecord, 'doubt'> {
  turns: Turn[]
  tools: Tool[]
  place: Place
  /** Its record is marked as a bad answer. */
  isRejected: boolean
  /** Columns and message keys that have no part in it. */
  unread: string[]
}

/** @throws MurmurError `DATA_INVALID` */
export async function* readExamples(
  file: DataFile,
  settings: ReadSettings,
  onRead?: (bytes: number) => void,
): AsyncGenerator<Conversation> {
  const isEarlier = readsBefore(3, settings)
  for await (const record of readRecords(file, settings, onRead)) {
    const { columns, rating } = record.schema
    const values = isEarlier || file.format === 'json' ? record.values : withParsedLists(record, settings)
    const isGood = rating === undefined ? undefined : ratingOf(values[rating], file)
    const unread = record.unread.filter(name => name !== rating || isGood === undefined)
    const reading = {
      isEarlier,
      hasOnlyMessages: readsBefore(4, settings),
      onUnread: (name: string) => unread.push(name),
    }
    const tools = offeredTools(values, columns, record.place, isEarlier)
    const turns = answersOnly(conversationOf(values, columns, record.place, reading))
    yield {
      turns: isEarlier ? turns : turns.map(turn => withoutForeignArguments(turn, tools)),
      tools,
      variables: variablesOf(record),
      place: record.place,
      isRejected: isGood === false,
      unread,
      doubt: record.doubt,
    }
  }
}

/** Undefined if the value is no rating. */
const ratingOf = (value: unknown, { isRated }: DataFile): boolean | undefined =>
  isRated ? !isBadRating(value) : booleanOf(value === '' || (value ?? true))

/** 52 bits that depend on neither the file's format nor the template, which may print today's date. */
export function contentHash({ turns, tools }: Conversation): number {
  const messages = turns.map(turn => [turn.role, turn.content, turn.tool_calls?.map(call => call.function)])
  return Number.parseInt(sha256Of(withNumbers(JSON.stringify([messages, tools]))).slice(0, 13), 16)
}

/** A table can hold a list of messages only as text. */
function withParsedLists(
  { values, schema: { columns }, place }: DataRecord,
  { reader }: ReadSettings,
): DataRecord['values'] {
  const lists = [columns.prompt, columns.completion, columns.messages].flatMap(name => {
    const cell = name && values[name]
    if (typeof cell !== 'string' || !(reader ? /^\s*\[\s*\{/ : /^\s*(\[\s*)?\{/).test(cell)) return []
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

/** An empty message, or one that answers nothing, is not worth learning. */
function answersOnly(turns: readonly Turn[]): Turn[] {
  const first = turns.findIndex(({ role, content }) => role !== 'system' && content.trim() !== '')
  return turns.map((turn, i) => ({
    ...turn,
    isTrained: turn.isTrained && i > first && (turn.content.trim() !== '' || 'tool_calls' in turn),
  }))
}
