import type { Random } from '../../../core/math/random.ts'
import type { Tokenizer } from '../tokenizers/tokenizer.ts'
import { assignEvenly, balance } from './even-clusters.ts'
import { BYTES_PER_EXPERT, forEachPair, PAIRS, PREFIX } from './router.ts'

/** Iterations of k-means; the assignments hardly change after the first few. */
const ITERATIONS = 20
/** A router's costs are in sixteenths of a nat. */
const STEPS_PER_NAT = 16
const HIGHEST_COST = 255
/** This is added to every count, so that a pair that never occurred is unusual and not impossible. */
const SMOOTHING = 0.05

/**
 * Makes a router for as many clusters of equal size as there are experts: k-means, where the centre of a cluster is the
 * frequency of each pair of bytes, and the distance the likelihood of a sequence's first tokens. Without equal sizes one
 * expert would get most of the text.
 * @param sequences a sample of the text to sort
 * @returns the router's content
 */
export function clusterText(
  sequences: readonly Int32Array[],
  experts: number,
  tokenizer: Tokenizer,
  random: Random,
): Uint8Array {
  const whole = sequences.map(sequence => pairsOf(sequence, tokenizer))
  const prefixes = sequences.map(sequence => pairsOf(sequence.subarray(0, PREFIX), tokenizer))
  let assigned = sequences.map(() => random.integer(experts))
  const tablesOf = () =>
    Array.from({ length: experts }, (_, expert) => costTable(whole.filter((_, i) => assigned[i] === expert)))
  const costsIn = (tables: readonly ArrayLike<number>[]) =>
    prefixes.map(pairs => Float64Array.from(tables, table => sumOf(pairs, table)))
  for (let iteration = 0; iteration < ITERATIONS; iteration++) assigned = assignEvenly(costsIn(tablesOf()))
  const tables = tablesOf().map(inSteps)
  const handicaps = balance(costsIn(tables), STEPS_PER_NAT)
  const content = new Uint8Array(experts * BYTES_PER_EXPERT)
  const view = new DataView(content.buffer)
  for (const [expert, table] of tables.entries()) {
    view.setInt32(4 * expert, handicaps[expert]!, true)
    placeTable(table, expert, content)
  }
  return content
}

/**
 * Returns a router that knows a text as the cluster of one expert. The other clusters stay as they are.
 * @param content the bytes of the router to start from
 * @param sequences a sample of the text
 */
export function learnCluster(
  content: Uint8Array,
  expert: number,
  sequences: readonly Int32Array[],
  tokenizer: Tokenizer,
): Uint8Array {
  const learned = content.slice()
  placeTable(inSteps(costTable(sequences.map(sequence => pairsOf(sequence, tokenizer)))), expert, learned)
  return learned
}

/** Puts an expert's costs among those of the others. */
function placeTable(table: Uint8Array, expert: number, content: Uint8Array): void {
  const experts = content.length / BYTES_PER_EXPERT
  for (let pair = 0; pair < PAIRS; pair++) content[4 * experts + pair * experts + expert] = table[pair]!
}

/**
 * Returns -log p(pair) for each pair of bytes in some texts, in nats. The probability of the second byte given the
 * first would not do: that is the same in text and in numbers wherever only one of them has the first.
 */
function costTable(texts: readonly Uint16Array[]): Float64Array {
  const counts = new Float64Array(PAIRS).fill(SMOOTHING)
  for (const pairs of texts) for (const pair of pairs) counts[pair]!++
  const total = counts.reduce((sum, count) => sum + count, 0)
  return counts.map(count => Math.log(total / count))
}

const inSteps = (table: Float64Array): Uint8Array =>
  Uint8Array.from(table, cost => Math.min(HIGHEST_COST, Math.round(STEPS_PER_NAT * cost)))

function sumOf(pairs: Uint16Array, table: ArrayLike<number>): number {
  let sum = 0
  for (let i = 0; i < pairs.length; i++) sum += table[pairs[i]!]!
  return sum
}

function pairsOf(tokens: Int32Array, tokenizer: Tokenizer): Uint16Array {
  const pairs: number[] = []
  forEachPair(tokens, tokenizer, pair => pairs.push(pair))
  return Uint16Array.from(pairs)
}
