import { formatOfModel, type TextFormat } from '../compute/data/chat/text-format.ts'
import { readRange } from '../compute/weights/read-stored.ts'
import { formatOf, type StoredTensor, storedBytes } from '../compute/weights/stored-tensor.ts'
import { MurmurError } from '../core/errors.ts'
import { layoutParameters } from '../core/model/layout.ts'
import { createDescribed, type DescribedModel } from './load-model.ts'

/** The rows on each side of a token's row that are compared with it. Unused special tokens lie together. */
const NEIGHBOURS = 8

/** Rows count as equal within this share of their length. */
const SAME = 0.02

/**
 * Returns a base's text format for fine-tuning, and marks the end tokens that no adapter can teach it. Tokens that
 * pretraining never saw have equal rows in the head, which stays frozen, so none of them can become more probable than
 * the others.
 */
export async function tuningFormat(base: DescribedModel): Promise<TextFormat> {
  const format = formatOfModel(base)
  const { template, ends } = format
  if (!template || ends.length < 2) return format
  const unlearned: number[] = []
  try {
    for (const token of ends) if (await hasTwin(base, token)) unlearned.push(token)
  } catch (error) {
    // The host of a stage may lack the head. Damaged weights are reported when they are loaded.
    if (error instanceof MurmurError) return format
    throw error
  }
  const texts = unlearned.map(token => base.tokenizer.decode([token]))
  const isUsed = texts.some(text => template.jinja.includes(text) || text === template.eos_token)
  return isUsed && unlearned.length < ends.length ? { ...format, unlearned } : format
}

/** Whether a nearby token has the same row in the head as this one. */
async function hasTwin(base: DescribedModel, token: number): Promise<boolean> {
  if (token < 0 || token >= base.vocabulary) return false
  const first = Math.max(0, token - NEIGHBOURS)
  const count = Math.min(base.vocabulary, token + NEIGHBOURS + 1) - first
  const values = await headRows(base, first, count)
  if (!values) return false
  const width = values.length / count
  const rows = Array.from({ length: count }, (_, i) => values.subarray(i * width, (i + 1) * width))
  const own = rows[token - first]!
  const square = (row: Float32Array): number => row.reduce((sum, value) => sum + value * value, 0)
  return rows.some(row => row !== own && square(row.map((value, i) => value - own[i]!)) <= SAME ** 2 * square(own))
}

/** Reads some rows of the head. Returns undefined if the head has an unknown name or format. */
async function headRows(base: DescribedModel, first: number, count: number): Promise<Float32Array | undefined> {
  if (base.outlined) {
    const tensors = Object.entries(base.outlined.model.tensors).map(([name, tensor]) => ({ ...tensor, name }))
    const head = headOf(tensors, base.vocabulary)
    return head && storedRows(head, first, count)
  }
  const { parameters } = (await createDescribed(base)).model
  const head = headOf(parameters, base.vocabulary)
  if (!head) return undefined
  const width = head.shape[1]!
  const values = new Float32Array(count * width)
  await base.read(
    layoutParameters([{ ...head, shape: [count, width] }]),
    values,
    layoutParameters(parameters),
    first * width,
  )
  return values
}

function headOf<T extends { name: string; shape: readonly number[] }>(
  tensors: readonly T[],
  vocabulary: number,
): T | undefined {
  const tables = tensors.filter(({ shape }) => shape.length === 2 && shape[0] === vocabulary)
  return (
    tables.find(({ name }) => /(lm_head|embed_out)\.weight$/.test(name)) ??
    tables.find(({ name }) => /(embed_tokens|embeddings?|wte)\.weight$/.test(name))
  )
}

function storedRows(tensor: StoredTensor, first: number, count: number): Float32Array | undefined {
  if (!['F32', 'F16', 'BF16'].includes(tensor.format)) return undefined
  const width = tensor.shape[1]!
  const [values, into] = [new Float32Array(count * width), new Uint8Array(storedBytes(tensor, count * width))]
  readRange({ path: tensor.path, offset: tensor.offset + storedBytes(tensor, first * width), into })
  formatOf(tensor).decode!(new DataView(into.buffer), values)
  return values
}
