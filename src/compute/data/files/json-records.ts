import { isMapping } from '../../../core/settings/merge.ts'
import { invalidData, type Place } from './invalid-data.ts'
import {
  MAX_DEPTH,
  MAX_RECORD_CHARACTERS,
  type RawRecord,
  RECORD_TOO_DEEP,
  RECORD_TOO_LONG,
  type Recognises,
} from './raw-record.ts'
import { splitOfName } from './split-names.ts'

interface JsonInit {
  path: string
  recognises: Recognises
  parse(json: string): unknown
  /** Whether a wrapper's lists are splits, as in `{"train": [...], "test": [...]}`. @default it may have only one */
  divides?: ((names: readonly string[]) => boolean) | undefined
  /** Whether a file's only object may be a table by columns, as pandas writes it. */
  hasColumns: boolean
}

/**
 * The objects of JSON Lines, of a JSON array, or of a wrapper such as `{"data": [...]}`. Files are often named for the wrong one of these,
 * so the content decides.
 * @throws MurmurError `DATA_INVALID` with the line at which the broken record starts
 */
export async function* jsonRecords(text: AsyncIterable<string>, init: JsonInit): AsyncGenerator<RawRecord> {
  const splitter = new ObjectSplitter(init.path, init.parse)
  const mayWrap = !/\.jsonl\b/i.test(init.path)
  const tables: RawRecord[] = []
  let isFirst = true
  for await (const piece of text) {
    for (const record of splitter.push(piece)) {
      if (tables.length > 0) yield tables.pop()! // it was a record after all
      const wraps = isFirst && mayWrap && init.hasColumns && unwrapped(record, init)[0] !== record
      if (wraps || (isFirst && isByColumn(record, init))) tables.push(record)
      else if (isFirst && mayWrap) yield* unwrapped(record, init)
      else yield record
      isFirst = false
    }
  }
  splitter.end()
  for (const table of tables) yield* isByColumn(table, init) ? rowsOf(table) : unwrapped(table, init)
}

/** The fields that hold values by row number. */
function columnsOf({ value }: RawRecord): [string, Record<string, unknown>][] {
  const isNumbered = (cells: object): boolean =>
    Object.keys(cells).length > 1 && Object.keys(cells).every(key => /^\d+$/.test(key))
  return Object.entries(value as object).filter(
    ([, cells]) => (isMapping(cells) || (Array.isArray(cells) && !cells.some(isMapping))) && isNumbered(cells),
  )
}

const isByColumn = (record: RawRecord, { recognises, hasColumns }: JsonInit): boolean =>
  hasColumns && recognises(columnsOf(record).map(([name]) => name))

function* rowsOf(table: RawRecord): Generator<RawRecord> {
  const [columns, { path }] = [columnsOf(table), table.place]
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
  if (!isMapping(value) || recognises(Object.keys(value))) return [record]
  const isList = (key: string): boolean => Array.isArray(value[key]) && isMapping(value[key][0])
  const lists = Object.keys(value).filter(isList)
  const isSplit = divides && lists.length > 0 && lists.every(key => splitOfName(key))
  if (!isSplit && lists.length !== 1) return [record]
  const unread = Object.keys(value).filter(key => !isList(key))
  const isDivided = lists.length > 1 && divides?.(lists)
  return lists
    .flatMap(key => {
      const split = isDivided && { split: splitOfName(key) }
      return (value[key] as unknown[]).map(inner => ({ value: inner, ...split }))
    })
    .map((inner, i) => ({ ...inner, place: { path: place.path, row: i + 1 }, unread }))
}

/** Finds where top-level objects end, so that `JSON.parse` sees one at a time and errors have a line. */
class ObjectSplitter {
  readonly #path: string
  readonly #parseJson: (json: string) => unknown
  #line = 1
  #startLine = 1
  #depth = 0
  #isInArray = false
  #isInString = false
  #isEscaped = false
  /** The current object's text from earlier pieces. */
  #held = ''

  constructor(path: string, parse: (json: string) => unknown) {
    this.#parseJson = parse
    this.#path = path
  }

  *push(text: string): Generator<RawRecord> {
    for (let at = 0; at < text.length; ) {
      if (this.#depth === 0 && text[at] !== '{') {
        this.#skip(text[at++]!)
        continue
      }
      if (this.#depth === 0) this.#startLine = this.#line
      const end = this.#scan(text, at)
      this.#held += text.slice(at, end)
      at = end
      if (this.#held.length > MAX_RECORD_CHARACTERS) throw invalidData(this.#place, RECORD_TOO_LONG)
      if (this.#depth === 0) yield this.#parse()
    }
  }

  end(): void {
    if (this.#depth > 0) throw invalidData(this.#place, 'invalid JSON: the record that starts here is never closed')
    if (this.#isInArray) throw invalidData(this.#place, 'invalid JSON: the file ends before its array is closed')
  }

  get #place(): Place {
    return { path: this.#path, line: this.#startLine }
  }

  #skip(character: string): void {
    if (character === '\n') this.#line++
    else if (character === (this.#isInArray ? ']' : '[')) this.#isInArray = !this.#isInArray
    else if (!/[\s,]/.test(character)) {
      throw invalidData(
        { path: this.#path, line: this.#line },
        `expected a JSON object, found ${JSON.stringify(character)}`,
      )
    }
  }

  /** @returns the position after the current object, or the end of the text */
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
      return { value: this.#parseJson(text), place: this.#place }
    } catch (cause) {
      // V8 counts lines within the record, which would contradict the file's.
      throw invalidData(this.#place, `invalid JSON: ${(cause as Error).message.replace(/ \(line \d+.*$/, '')}`, cause)
    }
  }
}
