import type { Batch } from '../../engine/engine.ts'
import type { ExampleLengths } from '../open-data.ts'
import type { Sequence } from './example.ts'

/** Graphs have fixed shapes, so examples are packed into rows of a few sizes. */
export interface PackShape {
  tokens: number
  /** Positions for which logits are computed. */
  targets: number
}

export interface Pack {
  shape: PackShape
  /** The pack's examples, in the order of their targets. */
  examples: readonly Sequence[]
  /** The inputs of `packedModel`. */
  readonly batch: Batch
  /** The number of tokens that the loss counts. */
  trained: number
}

/** The lengths of short rows. Each pass reads all weights, so short examples share a row of up to 256 tokens. */
const SHORT_ROWS = [32, 64, 96, 128, 192, 256]

/** Room for answers beyond their mean share of the tokens, which a shared prefix raises. */
const TARGET_SLACK = 3

const roundUp = (value: number, unit: number): number => unit * Math.ceil(value / unit)

/**
 * Returns the shapes for packs, the smallest first. Each compiled shape keeps its activations, so long rows halve:
 * together they need twice the memory of the longest.
 */
export function packShapes({ longest, mostTrained, trainedShare }: ExampleLengths): PackShape[] {
  const halved = (tokens: number): number[] => (tokens < 48 ? [] : [...halved(tokens / 2), roundUp(tokens, 16)])
  const rows = longest <= SHORT_ROWS.at(-1)! ? SHORT_ROWS : halved(longest)
  return rows.map(tokens => {
    const targets = Math.max(TARGET_SLACK * trainedShare * tokens, tokens >= longest ? mostTrained : 0)
    return { tokens, targets: Math.min(tokens, roundUp(targets, 8)) }
  })
}

/** Packs examples into rows by first fit, the longest first. @param most the most examples in a pack */
export function packExamples(examples: readonly Sequence[], shapes: readonly PackShape[], most = Infinity): Pack[] {
  const groups: Sequence[][] = []
  const shapeOf = (group: readonly Sequence[]): PackShape | undefined => {
    const tokens =
      group.reduce((sum, each) => sum + each.tokens.length - 1, 0) - (group.length - 1) * sharedPrefix(group)
    const targets = group.reduce((sum, each) => sum + each.trained.filter(Boolean).length, 0)
    return shapes.find(shape => shape.tokens >= tokens && shape.targets >= targets)
  }
  const cost = (group: readonly Sequence[]): number => shapeOf(group)?.tokens ?? Infinity
  for (const example of examples.toSorted((a, b) => b.tokens.length - a.tokens.length)) {
    // Two long rows are cheaper than one of the next size that is mostly padding.
    const pays = (group: Sequence[]): boolean =>
      cost([...group, example]) <= Math.max(SHORT_ROWS.at(-1)!, cost(group) + cost([example]))
    const group = groups.find(each => each.length < most && pays(each))
    if (group) group.push(example)
    else groups.push([example])
  }
  return groups.map(group => packOf(group, shapeOf(group)!))
}

/** Leading tokens that all examples have and that predict nothing, such as a system prompt. They are computed once. */
export function sharedPrefix(group: readonly Sequence[]): number {
  const [{ tokens: first }] = group as [Sequence]
  let length = 0
  while (group.every(({ tokens, trained }) => tokens[length] === first[length] && trained[length + 1] === false))
    length++
  return length
}

function packOf(group: readonly Sequence[], shape: PackShape): Pack {
  const inputs = new Int32Array(shape.tokens)
  const rows = new Int32Array(shape.targets)
  const targets = new Int32Array(shape.targets)
  const shared = sharedPrefix(group)
  let row = 0
  let count = 0
  for (const { tokens, trained } of group) {
    for (let at = row === 0 ? 0 : shared; at < tokens.length - 1; at++, row++) {
      inputs[row] = tokens[at]!
      if (!trained[at + 1]) continue
      rows[count] = row
      targets[count++] = tokens[at + 1]!
    }
  }
  const sizes = group.map(({ tokens }) => tokens.length - 1 - shared)
  const weights = new Float32Array(shape.targets).fill(1 / count, 0, count)
  return {
    shape,
    examples: group,
    trained: count,
    // A long conversation may fill dozens of packs, so their square masks must not all exist at once.
    get batch() {
      return { inputs, ...packedAttention(shared, sizes, shape.tokens), rows, targets, weights }
    },
  }
}

/** Keeps examples apart in a row of `size` tokens: a shared prefix, the rest of each example, and padding. */
export function packedAttention(
  prefix: number,
  sizes: readonly number[],
  size: number,
): { positions: Int32Array; mask: Float32Array } {
  const positions = new Int32Array(size)
  const mask = new Float32Array(size * size).fill(-1e9)
  let row = 0
  for (const length of [prefix, ...sizes]) {
    const start = row
    const seen = Math.min(row, prefix)
    for (; row < start + length; row++) {
      positions[row] = seen + row - start
      mask.fill(0, row * size, row * size + seen).fill(0, row * size + start, row * size + row + 1)
    }
  }
  for (; row < size; row++) mask[row * size + row] = 0
  return { positions, mask }
}
