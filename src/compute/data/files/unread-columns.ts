import { withNumbers } from '../chat/written-numbers.ts'
import { columnsRead, normalised, type RecordSchema } from './record-schema.ts'

// What the name of a column says about it, where a format does not read it.

type Values = Readonly<Record<string, unknown>>

const ID = /^(_?id|idx|index|[gu]?uid|qid|row|unnamed: 0|__index_level_0__|.+[-_ ](id|[gu]?uid))$/
/** Matches columns that are not mere ids: the number of a class or an answer may be what the user wants to train. */
const ANSWER_ID = /^(label|class|category|intent|target|answer)/

export const isId = (name: string): boolean =>
  (ID.test(normalised(name)) || /[a-z]I[dD]$/.test(name)) && !ANSWER_ID.test(normalised(name))

/** Whether a column holds an id, or an option of an OpenAI request, which no chat template shows. */
export const isBookkeeping = (name: string): boolean =>
  isId(name) || /^(parallel_tool_calls|tool_choice)$/.test(normalised(name))

const TASK = /^(instruction|question|query|prompt|problem|input|contexts?|passage|paragraph)s?$/
const CHOICES = /^(choices|options|endings|answer[-_ ]?(choices|options)|(choice|option)[-_ ]?[a-j\d]|op[a-e])$/

/**
 * Whether a column may belong to the prompt. @param names all columns' names, since A is a choice only beside B and C
 */
export function mayHoldPrompt(name: string, names: readonly string[]): boolean {
  const word = normalised(name)
  if (TASK.test(word) || CHOICES.test(word)) return true
  return /^[a-j]$/.test(word) && [...'abc'].every(letter => names.some(each => normalised(each) === letter))
}

export const mayHoldAnswer = (name: string): boolean =>
  /^(answers?|output|response|completion|solution|reply|target|label)$/.test(normalised(name))

/** Whether a column's cells decide about a question or a warning, so that Parquet must decode them. */
export const isCompared = (name: string, _: number, names: readonly string[]): boolean =>
  mayHoldPrompt(name, names) || mayHoldAnswer(name) || normalised(name) === 'text'

/** The texts in a cell, however deep, with single spaces. */
export function textsOf(cell: unknown): string[] {
  if (cell && typeof cell === 'object') return ArrayBuffer.isView(cell) ? [] : Object.values(cell).flatMap(textsOf)
  const text = withNumbers(String(cell ?? ''))
    .replaceAll(/\s+/g, ' ')
    .trim()
  return text === '' ? [] : [text]
}

/** The most parts of a cell that are compared, because each is searched for in the whole. */
const MOST_PIECES = 100

/** Whether all that a cell says is in the other cells too. */
export function isWithin(cell: unknown, others: unknown): boolean {
  const parts = textsOf(cell).slice(0, MOST_PIECES)
  const whole = parts.length > 0 ? textsOf(others).join(' ') : ''
  return parts.every(part => whole.includes(part))
}

/** The cells of a record that the model sees before it answers. */
export const askedCells = (values: Values, schema: RecordSchema): unknown[] =>
  columnsRead(schema)
    .filter(name => name !== schema.columns.reasoning && name !== schema.columns.completion)
    .map(name => values[name])

/** Whether nothing is lost without this column: it is an id, a part of the format that is never trained on, or a copy of what is read. */
export function isHarmless(name: string, values: Values, schema: RecordSchema): boolean {
  const { completion, messages, text } = schema.columns
  const word = normalised(name)
  const answer = normalised(completion ?? messages ?? text ?? '')
  if (isBookkeeping(name) || word === 'rejected_response' || (word === 'label' && answer === 'label_text')) return true
  if (/^(chosen|preferred_output)$/.test(answer) && /rejected|non_preferred|chosen/.test(word)) return true
  if (text || schema.name === 'data.fields') return false
  const asked = askedCells(values, schema)
  if (word === 'text') return isWithin(asked, values[name]) && isWithin(completion && values[completion], values[name])
  if (completion && isRendering(values[name], asked, values[completion])) return true
  return mayHoldPrompt(name, Object.keys(values)) && isWithin(values[name], asked)
}

/** Whether a cell is the whole example in a template. Its answer comes last, unlike that in a passage which quotes the question. */
function isRendering(cell: unknown, asked: unknown, answer: unknown): boolean {
  if (typeof cell !== 'string') return false
  const [[whole = ''], last = ''] = [textsOf(cell), textsOf(answer).at(-1)]
  const at = whole.lastIndexOf(last)
  return at > 0 && END_MARK.test(whole.slice(at + last.length)) && isWithin(asked, whole.slice(0, at))
}

/** What a template may put after the answer, such as `</s>` or `### End`. */
const END_MARK = /^ ?([<[#].{0,30})?$/
