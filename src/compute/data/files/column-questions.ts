import type { MurmurError } from '../../../core/errors.ts'
import { ambiguousData, fieldFlag, fieldsFlag, listSome, type Place } from './invalid-data.ts'
import { isMessage, parsedCell } from './record-content.ts'
import { type Columns, normalised, type RecordSchema } from './record-schema.ts'
import { mayBeSplitColumn } from './split-names.ts'
import { askedCells, isWithin, mayHoldAnswer, mayHoldPrompt, textsOf } from './unread-columns.ts'

interface Row {
  values: Readonly<Record<string, unknown>>
  schema: RecordSchema
  place: Place
  /** The row's columns that are neither read nor harmless. */
  unread: readonly string[]
}

/** Fewer rows than this may share a prompt by chance. */
const FEWEST_ROWS = 3

/**
 * Refuses a file if the format that its column names suggest would train the wrong thing. Setting `data.fields` answers
 * these questions. Call `check` for each row, and then `end`.
 */
export class ColumnQuestions {
  readonly #wantsAnswers: boolean
  /** Whether the file is JSON. Only a table's cells are parsed as lists of messages. */
  readonly #isJson: boolean
  /** Set while all rows have one prompt: the first row, and the unread columns in which the others differ from it. */
  #same: { first: Row; prompt: string; rows: number; differing: Set<string> } | undefined
  #hasPrompts = false

  constructor({ trainLabels = false }: { trainLabels?: boolean | undefined }, format: string) {
    this.#wantsAnswers = trainLabels
    this.#isJson = format === 'json'
  }

  /**
   * Checks one row.
   * @throws MurmurError `DATA_INVALID`
   */
  check(row: Row): void {
    const { name, columns } = row.schema
    if (name === 'data.fields') return
    if (columns.text) {
      requireNoMessages(row, columns.text)
      if (this.#wantsAnswers) requireNoExample(row, columns.text)
    } else if (columns.prompt && this.#isJson && isMessagesText(row.values[columns.prompt])) {
      throw quotedMessages(row)
    } else if (columns.prompt && !holdsMessages(row.values[columns.prompt])) {
      if (name === 'text and label') requireHiddenLabel(row)
      requireWholePrompt(row)
      if (!this.#hasPrompts) this.#compare(row)
    }
  }

  /** Checks what only all rows together show. Call it after the last row. @throws MurmurError `DATA_INVALID` */
  end(): void {
    if (!this.#same || this.#same.rows < FEWEST_ROWS || this.#same.differing.size === 0) return
    const { first, rows, differing } = this.#same
    const row = { ...first, place: { path: first.place.path } }
    throw partOfPrompt(
      row,
      [...differing].slice(0, 1),
      `all ${rows} rows have the same prompt, and differ in ${listSome([...differing])}`,
    )
  }

  #compare(row: Row): void {
    const { values, schema, unread } = row
    const prompt = JSON.stringify(askedCells(values, schema).map(textsOf))
    this.#same ??= { first: row, prompt, rows: 0, differing: new Set() }
    const { first, differing } = this.#same
    this.#same.rows++
    for (const name of unread) {
      if (!(name in first.values) || name === schema.rating || isMark(name)) continue
      // Parquet does not decode unread columns.
      if (values[name] === undefined || `${textsOf(values[name])}` !== `${textsOf(first.values[name])}`)
        differing.add(name)
    }
    this.#hasPrompts = prompt !== this.#same.prompt
    if (this.#hasPrompts) this.#same = undefined
  }
}

/** Whether a column holds ratings or splits, which have their own checks. */
const isMark = (name: string): boolean => /^(label|rating|kto_tag)$/.test(normalised(name)) || mayBeSplitColumn(name)

/** Whether a cell is a list of messages in text, as JSON or Python writes it. */
const isMessagesText = (cell: unknown): boolean =>
  typeof cell === 'string' &&
  /^\s*\[\s*\{\s*["'](role|from|content|value)["']/.test(cell) &&
  /["'](role|from)["']\s*:\s*["'](system|user|human|assistant|gpt)["']/.test(cell) &&
  cell.trimEnd().endsWith(']')

const holdsMessages = (cell: unknown): boolean =>
  typeof cell === 'string' ? isMessagesText(cell) : typeof cell === 'object' && [cell].flat().some(isMessage)

function requireNoMessages({ values, place }: Row, column: string): void {
  const cell = values[column]
  if (!holdsMessages(cell)) return
  const first = parsedCell(cell) ? '' : 'write the cells with json.dumps in Python, and '
  const other = typeof cell === 'string' ? `; on the cells as they are, ${fieldFlag('text', column)}` : ''
  throw ambiguousData(
    place,
    `the column ${listSome([column])} holds a list of messages. To train on conversations, ${first}pass ${fieldFlag('messages', column)}${other}`,
  )
}

function quotedMessages({ schema: { columns }, place }: Row): MurmurError {
  return ambiguousData(
    place,
    `${listSome([columns.prompt!])} holds a list of messages within a string. To train on a conversation, save it as a JSON list; on the string as it is, pass ${exampleFlag(columns, [])}`,
  )
}

const promptColumns = ({ values, unread }: Row): string[] =>
  unread.filter(name => mayHoldPrompt(name, Object.keys(values)))

/**
 * Refuses a document that is really an example: data sets often have an example's columns, and all of them rendered as
 * `text`.
 */
function requireNoExample(row: Row, column: string): void {
  const { values, unread, place } = row
  const prompt = promptColumns(row)
  const completion = unread.find(mayHoldAnswer)
  if (prompt.length === 0 || completion === undefined) return
  const isRendered = prompt.some(name => textsOf(values[name]).length > 0 && isWithin(values[name], values[column]))
  const system = unread.filter(name => normalised(name) === 'system')
  const example = fieldsFlag({ system, prompt: isRendered ? prompt : [...prompt, column], completion: [completion] })
  throw ambiguousData(
    place,
    `${listSome([...prompt, completion])} may be an example, or ${listSome([column])} a document. To train on the answers, pass ${example}; on the documents, ${fieldFlag('text', column)}`,
  )
}

/** Does the check of `requireNoExample` for a record with a `label`, which makes `text` the prompt. */
function requireHiddenLabel({ values, schema: { columns }, place }: Row): void {
  const text = columns.prompt!
  const label = columns.completion!
  const names = Object.keys(values)
  const prompt = names.filter(name => mayHoldPrompt(name, names))
  const parts = prompt.flatMap(name => textsOf(values[name]))
  if (parts.length === 0 || !isWithin(parts, values[text])) return
  const [answer] = textsOf(values[label])
  if (!answer || !textsOf(values[text]).at(-1)!.split(parts.at(-1)!).at(-1)!.includes(answer)) return
  const flag = (from: readonly string[]): string => fieldsFlag({ prompt: from, completion: [label] })
  throw ambiguousData(
    place,
    `${listSome([text])} seems to hold the answer too. To make the prompt of ${listSome(prompt)}, pass ${flag(prompt)}; to keep it, ${flag([text])}`,
  )
}

function requireWholePrompt(row: Row): void {
  const missing = promptColumns(row)
  if (missing.length === 0) return
  // Prompt columns that this row leaves empty are named too: they are harmless here, but not in the next row.
  const { values, schema } = row
  const names = Object.keys(values)
  const isEmpty = (name: string): boolean =>
    textsOf(values[name]).length === 0 && !promptColumnsOf(schema.columns).includes(name)
  const added = names.filter(name => missing.includes(name) || (mayHoldPrompt(name, names) && isEmpty(name)))
  throw partOfPrompt(row, added, `the prompt may be incomplete without ${listSome(missing)}`)
}

const promptColumnsOf = ({ prompt, input, context = [] }: Columns): string[] => [
  prompt!,
  ...(input ? [input] : []),
  ...context,
]

const exampleFlag = (columns: Columns, added: readonly string[]): string =>
  fieldsFlag({
    system: columns.system ? [columns.system] : [],
    prompt: [...promptColumnsOf(columns), ...added],
    completion: [columns.completion!],
  })

function partOfPrompt({ schema: { columns }, place }: Row, added: readonly string[], problem: string): MurmurError {
  return ambiguousData(
    place,
    `${problem}. To add ${listSome(added)} to the prompt, pass ${exampleFlag(columns, added)}; to train without, ${exampleFlag(columns, [])}`,
  )
}
