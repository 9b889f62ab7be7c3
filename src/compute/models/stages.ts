import { sum } from 'd3-array'
import { MurmurError } from '../../core/errors.ts'
import type { AdaptedPart } from './adapter.ts'
import { classifier } from './classifier.ts'
import type { InputSpec, Model, ModelParameter, ModelPart } from './model.ts'

/**
 * What one stage of a pipeline computes. The stages form a ring: activations pass from the first stage to the last, and from there
 * back to the head of the first one. So the peer that has the text also has the targets, and neither leaves it. The embedding and
 * the head, which share weights, are in one place.
 */
export interface Stage {
  /** The consecutive parts of the model that the stage computes. */
  readonly row: readonly ModelPart[]
  /** The row's output for one example, which is the input of the next stage or of the head. */
  readonly output: Pick<InputSpec, 'shape' | 'dtype'>
  /** The model's last part, with the loss. Only the first stage has it. */
  readonly head?: Model
  /** The parameters of the stage's parts. */
  readonly parameters: readonly ModelParameter[]
}

/**
 * Cuts a model into pipeline stages that take about equal time. The first stage has at least the model's first and last
 * part, and each other stage at least one part between them.
 * @param blocks the number of a base's blocks in each stage, in place of cutting by time
 */
export function cutStages(model: Model, count: number, blocks?: readonly number[]): Stage[] {
  const { parts = [] } = model
  const bases = parts.flatMap(part => (part as Partial<AdaptedPart>).base ?? [])
  const adaptedEnds = bases.length > 0 ? baseEnds(bases, count, blocks) : undefined
  if (parts.length < count + 1) {
    throw new RangeError(`Expected at least ${count + 1} parts for ${count} stages, got ${parts.length}`)
  }
  const last = parts.length - 1
  const borders = adaptedEnds ?? [...stageEnds(parts, model.parameters, count), last]
  const targets = model
    .inputs(1)
    .find(({ name }) => name === 'targets')!
    .shape.slice(1)
  return borders.slice(0, count).map((end, i) => {
    const row = parts.slice(i === 0 ? 0 : borders[i - 1], end)
    const head = i === 0 ? parts[last]! : undefined
    const names = new Set([...row, ...(head ? [head] : [])].map(({ name }) => name))
    return {
      row,
      output: parts[end]!.input,
      ...(head && { head: classifier({ parts: [head], targets }) }),
      parameters: model.parameters.filter(({ part }) => names.has(part)),
    }
  })
}

/**
 * Returns the parts of a base that each stage of a LoRA run reads.
 * @throws MurmurError `SPECIFICATION_INVALID` if the base has too few blocks
 */
export function baseStages({ parts = [] }: Model, count: number, blocks?: readonly number[]): ModelPart[][] {
  return baseEnds(parts, count, blocks).map((end, i, ends) =>
    i === 0 ? [...parts.slice(0, end), parts.at(-1)!] : parts.slice(ends[i - 1], end),
  )
}

/**
 * Returns for each stage of a LoRA run the index of the part after its row. The base's weights determine the work. Each
 * stage gets a block, because only blocks have an adapter to train.
 */
function baseEnds(parts: readonly ModelPart[], count: number, blocks?: readonly number[]): number[] {
  const layers = parts.length - 2
  if (count > layers) {
    const message = `Expected \`stages\` to be at most ${layers}, the layers of the base, got ${count}`
    throw new MurmurError({ code: 'SPECIFICATION_INVALID', message, details: { stages: count, layers } })
  }
  if (blocks && sum(blocks) !== layers) {
    const message = `Expected \`stageBlocks\` to add up to ${layers}, the layers of the base, got ${sum(blocks)}`
    throw new MurmurError({ code: 'SPECIFICATION_INVALID', message, details: { blocks, layers } })
  }
  if (blocks) return blocks.map((_, i) => 1 + sum(blocks.slice(0, i + 1)))
  const parameters = parts.flatMap(({ name, parameters }) => parameters.map(each => ({ ...each, part: name })))
  return [...stageEnds(parts, parameters, count).map((end, i) => Math.max(end, i + 2)), parts.length - 1]
}

/** Returns for each stage but the last the index of the part after its row. */
function stageEnds(parts: readonly ModelPart[], parameters: readonly ModelParameter[], count: number): number[] {
  const work = parts.map(part => multiplications(part, parameters))
  const ends: number[] = []
  let next = 1
  for (let stage = 0; stage < count - 1; stage++) {
    let own = stage === 0 ? work[0]! + work.at(-1)! : work[next++]!
    const fair = (own + sum(work.slice(next, -1))) / (count - stage)
    const latest = parts.length - count + stage // leaves one part for each later stage
    while (next < latest && own + work[next]! / 2 <= fair) own += work[next++]!
    ends.push(next)
  }
  return ends
}

/**
 * Returns the number of weights that a part multiplies each position by, to which its time is about proportional. A
 * table in which embeddings are looked up costs nothing, unless the head borrows it.
 */
function multiplications({ name, input, borrowed = [] }: ModelPart, parameters: readonly ModelParameter[]): number {
  const read = parameters.filter(({ part, shape, name: tensor }) =>
    part === name ? input.dtype === 'float32' && shape.length > 1 : borrowed.includes(tensor),
  )
  return sum(read.map(({ shape }) => shape.reduce((product, size) => product * size, 1)))
}
