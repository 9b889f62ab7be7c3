import type { MurmurError } from '../../../core/errors.ts'
import { isMapping } from '../../../core/settings/merge.ts'
import { parseAsWritten } from '../chat/written-numbers.ts'
import { AS_RECORDS, invalidData, type Place } from './invalid-data.ts'
import { withoutNaN } from './python-json.ts'
import {
  MAX_DEPTH,
  MAX_RECORD_CHARACTERS,
  type RawRecord,
  RECORD_TOO_DEEP,
  RECORD_TOO_LONG,
  type Recognises,
} from './raw-record.ts'
import { isMessage } from './record-content.ts'
import { isHeldOut, splitOfName } from './split-names.ts'
import { tooLongJson } from './too-long-json.ts'
import { isVertexRecord } from './vertex-records.ts'

interface JsonInit {
  path: string
  recognises: Recognises
  /** Whether a wrapper's lists are splits, as in `{"train": [...], "test": [...]}`. */
  divides(names: readonly string[]): boolean
}

/**
 * The objects of JSON Lines, of a JSON array, of an object by id, or of a wrapper such as `{"data": [...]}`. Files are often named for the
 * wrong one of these, so the content decides.
 * @throws MurmurError `DATA_INVALID` with the line at which the broken record starts
 */
export async function* jsonRecords(text: AsyncIterable<string>, init: JsonInit): AsyncGenerator<RawRecord> {
  const splitter = new ObjectSplitter(init)
  const mayWrap = !/\.jsonl\b/i.test(init.path)
  const tables: RawRecord[] = []
  let isFirst = true
  for await (const piece of text) {
    for (const record of splitter.push(piece)) {
      if (tables.length > 0) yield tables.pop()! // it was a record after all
      const wraps = isFirst && mayWrap && unwrapped(record, init)[0] !== record
      if (wraps || (isFirst && (isByColumn(record, init) || isById(record, init)))) tables.push(record)
      else yield record
      isFirst = false
    }
  }
  splitter.end()
  for (const table of tables) {
    if (isByColumn(table, init)) yield* rowsOf(table)
    else yield* isById(table, init) ? recordsById(table, init) : unwrapped(table, init)
  }
}

/**
 * Whether an object holds records by id. Their fields may be unknown, so that the error names those and not the ids.
 */
function isById(record: RawRecord, { recognises }: JsonInit): boolean {
  const ids = Object.keys(record.value as object)
  const records = Object.values(record.value as object)
  if (records.length === 0 || !records.every(isMapping) || recognises(ids)) return false
  // These hold a table for each split, or a column each.
  const isSplit = (id: string): boolean => !/\d/.test(id) && splitOfName(id, { isWhole: true }) !== undefined
  if (ids.some(isSplit) || columnsOf(record).length > 0) return false
  const names = Object.keys(records[0]!)
  return (
    recognises(names) ||
    isVertexRecord(records[0]) ||
    (records.length > 1 && names.some(name => records.every(each => name in each)))
  )
}

function* recordsById({ value, place: { path } }: RawRecord, { divides }: JsonInit): Generator<RawRecord> {
  const ids = Object.keys(value as object)
  // Ids such as `train_17` and `test_3`.
  const hasBoth = ids.some(id => splitOfName(id) === 'train') && ids.some(id => isHeldOut(splitOfName(id)))
  const isDivided = hasBoth && divides(ids)
  for (const [i, inner] of Object.values(value as object).entries())
    yield { value: inner, place: { path, row: i + 1 }, ...(isDivided && { split: splitOfName(ids[i]!) ?? 'other' }) }
}

/** The fields that hold values by row number. */
function columnsOf({ value }: RawRecord): [string, Record<string, unknown>][] {
  const isNumbered = (cells: object): boolean =>
    Object.keys(cells).length > 1 && Object.keys(cells).every(key => /^\d+$/.test(key))
  return Object.entries(value as object).filter(
    ([, cells]) => (isMapping(cells) || (Array.isArray(cells) && !cells.some(isMapping))) && isNumbered(cells),
  )
}

const isByColumn = (record: RawRecord, { recognises }: JsonInit): boolean =>
  recognises(columnsOf(record).map(([name]) => name))

function* rowsOf(table: RawRecord): Generator<RawRecord> {
  const columns = columnsOf(table)
  const { path } = table.place
  const unread = Object.keys(table.value as object).filter(key => !columns.some(([name]) => name === key))
  const rows = [...new Set(columns.flatMap(([, cells]) => Object.keys(cells)))]
  if (columns.some(([, cells]) => Array.isArray(cells) && cells.length !== rows.length))
    throw invalidData({ path }, 'holds a list for each column, but their lengths differ')
  for (const [i, row] of rows.entries())
    yield {
      value: Object.fromEntries(columns.map(([name, cells]) => [name, cells[row]])),
      place: { path, row: i + 1 },
      unread,
    }
}

function unwrapped(record: RawRecord, { recognises, divides }: JsonInit): RawRecord[] {
  const { value, place } = record
  if (!isMapping(value) || recognises(Object.keys(value)) || isVertexRecord(value)) return [record]
  const isList = (key: string): boolean => Array.isArray(value[key]) && isMapping(value[key][0])
  const lists = Object.keys(value).filter(isList)
  const isSplit = lists.length > 0 && lists.every(key => splitOfName(key))
  if (!isSplit && lists.length !== 1) return [record]
  const unread = Object.keys(value).filter(key => !isList(key))
  const isDivided = lists.length > 1 && divides(lists)
  return lists
    .flatMap(key => {
      const split = isDivided && { split: splitOfName(key) }
      return (value[key] as unknown[]).map(inner => ({ value: inner, ...split }))
    })
    .map((inner, i) => ({ ...inner, place: { path: place.path, row: i + 1 }, unread }))
}

const NEVER_CLOSED = 'invalid JSON: the record that starts here is never closed'

/** Finds where top-level objects end, so that `JSON.parse` sees one at a time and errors have a line. */
class ObjectSplitter {
  readonly #init: JsonInit
  #line = 1
  #startLine = 1
  #depth = 0
  #isInArray = false
  #isInString = false
  #isEscaped = false
  /** The current object's text from earlier pieces. */
  #held = ''
  /** Whether the current top-level array has had an item. */
  #hasItem = false
  /** The current top-level array, if it is a conversation and not a list of records. */
  #chat: { messages: unknown[]; characters: number; place: Place } | undefined

  constructor(init: JsonInit) {
    this.#init = init
  }

  *push(text: string): Generator<RawRecord> {
    for (let at = 0; at < text.length; ) {
      if (this.#depth === 0 && !this.#opensItem(text[at]!)) {
        const chat = this.#skip(text[at++]!)
        if (chat) yield chat
        continue
      }
      if (this.#depth === 0) this.#startLine = this.#line
      const end = this.#scan(text, at)
      this.#held += text.slice(at, end)
      at = end
      if (this.#held.length > MAX_RECORD_CHARACTERS) throw this.#tooLong()
      const record = this.#depth === 0 && this.#take()
      if (record) yield record
    }
  }

  end(): void {
    if (this.#depth > 0 || this.#chat) throw invalidData(this.#chat?.place ?? this.#place, NEVER_CLOSED)
    if (this.#isInArray) throw invalidData(this.#place, 'invalid JSON: the file ends before its array is closed')
  }

  get #place(): Place {
    return { path: this.#init.path, line: this.#startLine }
  }

  #tooLong(): MurmurError {
    return this.#isInArray
      ? invalidData(this.#place, RECORD_TOO_LONG)
      : tooLongJson(this.#held, this.#place, this.#init.recognises)
  }

  /** Whether a character opens an object, or a list in an array, which may hold conversations as lists. */
  #opensItem(character: string): boolean {
    return character === '{' || (character === '[' && this.#isInArray)
  }

  /** Reads a character between objects. @returns the conversation that this character ends, if any */
  #skip(character: string): RawRecord | undefined {
    if (character === (this.#isInArray ? ']' : '[')) {
      const chat = this.#chat
      this.#isInArray = !this.#isInArray
      this.#hasItem = false
      this.#chat = undefined
      return chat && { value: { messages: chat.messages }, place: chat.place }
    }
    if (character === '\n') this.#line++
    else if (!/[\s,]/.test(character)) {
      throw invalidData(
        { path: this.#init.path, line: this.#line },
        `expected a JSON object, found ${JSON.stringify(character)}`,
      )
    }
    return undefined
  }

  /** Parses the object that was scanned. @returns its record; undefined for a message, whose conversation goes on */
  #take(): RawRecord | undefined {
    const { recognises } = this.#init
    const characters = this.#held.length
    const { value, place } = this.#parse()
    const isFirstItem = this.#isInArray && !this.#hasItem
    this.#hasItem = true
    if (Array.isArray(value)) {
      if (this.#chat) throw invalidData(this.#chat.place, NEVER_CLOSED)
      if (value.length === 0 || value.some(isMessage)) return { value: { messages: value }, place }
      throw invalidData(place, `expected a JSON object or a list of messages, found another list. ${AS_RECORDS}`)
    }
    if (isFirstItem && isMessage(value) && !recognises(Object.keys(value as object)))
      this.#chat = { messages: [], characters: 0, place }
    if (!this.#chat) return { value, place }
    this.#chat.messages.push(value)
    this.#chat.characters += characters
    if (this.#chat.characters > MAX_RECORD_CHARACTERS) throw invalidData(this.#chat.place, RECORD_TOO_LONG)
    return undefined
  }

  /** Scans on in the current object. @returns the position after that object, or the end of the text */
  #scan(text: string, from: number): number {
    for (let at = from; at < text.length; at++) {
      const character = text[at]!
      if (this.#isInString) this.#readInString(character)
      else if (character === '"') this.#isInString = true
      else if (character === '\n') this.#line++
      else if (character === '{' || character === '[') this.#open()
      else if ((character === '}' || character === ']') && --this.#depth === 0) return at + 1
    }
    return text.length
  }

  #open(): void {
    if (++this.#depth > MAX_DEPTH) throw invalidData(this.#place, RECORD_TOO_DEEP)
  }

  #readInString(character: string): void {
    if (character === '\n')
      throw invalidData(this.#place, 'invalid JSON: a string is not closed at the end of its line')
    if (this.#isEscaped) this.#isEscaped = false
    else if (character === '\\') this.#isEscaped = true
    else if (character === '"') this.#isInString = false
  }

  #parse(): RawRecord {
    const text = this.#held
    this.#held = ''
    try {
      return { value: parseAsWritten(withoutNaN(text)), place: this.#place }
    } catch (cause) {
      // V8 counts lines within the record, which would contradict the file's.
      throw invalidData(this.#place, `invalid JSON: ${(cause as Error).message.replace(/ \(line \d+.*$/, '')}`, cause)
    }
  }
}
