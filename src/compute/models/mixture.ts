import * as tf from '@tensorflow/tfjs-core'
import { sum } from 'd3-array'
import { withinShares } from './expert-shares.ts'
import { linearWith } from './linear-with.ts'

/** Weight of the loss for an even use of the experts (Fedus et al. 2021, arXiv:2101.03961, section 2.2). */
const BALANCE = 0.01

/** Weight of the loss for small logits of the router (Zoph et al. 2022, arXiv:2202.08906, section 3.1). */
const SMALL_LOGITS = 0.001

export interface Mixture {
  /** [width, experts] */
  router: tf.Tensor
  /** Feed-forward layers, [n, width] -> [n, width] for any n. */
  experts: readonly ((x: tf.Tensor) => tf.Tensor)[]
  /** The number of experts that each token passes. */
  topK: number
  /** The capacity factor: the tokens for which an expert has room in training, relative to its share. */
  capacity: number
  /** Tokens that each expert is to get in training, relative to an even spread: see `expertShares`. */
  shares: readonly number[]
}

/**
 * Computes a mixture of experts, in which every token passes the experts that the router prefers (Shazeer et al. 2017,
 * arXiv:1701.06538), [n, width] -> [n, width]. Training computes a fixed number of tokens for each expert, as the
 * Switch Transformer does (Fedus et al. 2021, arXiv:2101.03961); tokens without a place add nothing. Outside training
 * no token is dropped, so every expert computes all of them.
 * @param penalties given only in training: receives what the layer adds to the loss
 */
export function mixture(x: tf.Tensor, layer: Mixture, penalties?: tf.Scalar[]): tf.Tensor {
  const { router, experts, topK, shares } = layer
  const logits = tf.matMul(x, router)
  const probabilities = tf.softmax(logits)
  const choices = choicesFrom(penalties ? withinShares(logits, shares, topK) : logits, topK)
  const marks = marksOf(choices, experts.length)
  const gates = gatesOf(probabilities, marks, topK)
  if (!penalties) {
    const weights = tf.split(sumOfChoices(tf.mul(gates, marks), topK), experts.length, 1)
    return tf.addN(experts.map((expert, e) => tf.mul(expert(x), weights[e]!)))
  }
  // The balance loss uses the unbiased choices: the router is to use all experts evenly, whichever of them this peer
  // trains.
  penalties.push(unevenness(probabilities, marksOf(choicesFrom(logits, topK), experts.length)), sizeOf(logits))
  const { places, tokens, rooms } = seats(choices, marks, layer)
  const seated = tf.split(move(repeated(x, topK), tokens, places), rooms)
  const passed = tf.concat(experts.map((expert, e) => expert(tf.reshape(seated[e]!, [rooms[e]!, x.shape[1]!]))))
  return sumOfChoices(tf.mul(move(passed, places, tokens), gates), topK)
}

/**
 * Returns the chosen experts: all tokens' first choices, then all second ones, so that a full expert turns second
 * choices away.
 */
const choicesFrom = (scores: tf.Tensor, topK: number): tf.Tensor =>
  tf.reshape(tf.transpose(tf.topk(scores, topK).indices), [-1])

/** Returns the choices as one-hot rows, [choices, experts]. */
const marksOf = (choices: tf.Tensor, experts: number): tf.Tensor =>
  tf.oneHot(choices as tf.Tensor1D, experts, 1, 0, 'float32')

interface Seats {
  /** For each choice its place among those of all experts, counted from 1; 0 if there is none for it. */
  places: tf.Tensor
  /** For each place its choice, counted from 1; 0 if it stays empty. */
  tokens: tf.Tensor
  /** The number of places at each expert. */
  rooms: number[]
}

/** Seats the choices in their order: those of earlier tokens first, so that no token depends on a later one. */
function seats(choices: tf.Tensor, marks: tf.Tensor, { topK, capacity, shares }: Mixture): Seats {
  const count = choices.size
  const rooms = shares.map(share => Math.min(count / topK, Math.ceil((capacity * count * share) / shares.length)))
  const before = rooms.map((_, e) => sum(rooms.slice(0, e)))
  const ofChosen = (numbers: readonly number[]) => tf.gather(tf.tensor1d([...numbers]), choices)
  const rank = tf.sum(tf.mul(tf.cumsum(marks, 0, true), marks), -1)
  const all = tf.add(tf.add(ofChosen(before), rank), 1)
  const places = tf.cast(tf.mul(all, tf.cast(tf.less(rank, ofChosen(rooms)), 'float32')), 'int32')
  const numbers = tf.range(1, count + 1, 1, 'float32')
  const length = sum(rooms)
  const found = tf.scatterND(tf.reshape(places, [count, 1]), numbers, [length + 1])
  return { places, tokens: tf.cast(tf.slice(found, [1], [length]), 'int32'), rooms }
}

/**
 * Returns the weight of each choice, [choices, 1], which is its probability. With weights relative to the sum over a
 * token's choices, or scaled to 1 for an even spread, a tiny GPT with 4 experts learned less: a loss of 1.95 and 1.98
 * after 400 steps, against 1.83.
 */
const gatesOf = (probabilities: tf.Tensor, marks: tf.Tensor, topK: number): tf.Tensor =>
  linearWith(
    probabilities,
    [marks],
    (p, [chosen]) => tf.sum(tf.mul(repeated(p, topK), chosen!), -1, true),
    (dy, [chosen]) => sumOfChoices(tf.mul(dy, chosen!), topK),
  )

/** Returns the load-balancing loss, which is 0 if the experts are used evenly. */
function unevenness(probabilities: tf.Tensor, marks: tf.Tensor): tf.Scalar {
  const experts = marks.shape[1]!
  const product = linearWith(
    tf.mean(probabilities, 0),
    [tf.mean(marks, 0)],
    (p, [used]) => tf.sum(tf.mul(p, used!)),
    (dy, [used]) => tf.mul(dy, used!),
  )
  return tf.mul(tf.sub(tf.mul(product, experts), 1), BALANCE)
}

const sizeOf = (logits: tf.Tensor): tf.Scalar => tf.mul(tf.mean(tf.square(tf.logSumExp(logits, -1))), SMALL_LOGITS)

/**
 * Rearranges rows: row i of the result is row `from[i]` of x, counted from 1, and 0 gives a row of zeros.
 * @param to the inverse of `from`: where each row of x is in the result
 */
const move = (x: tf.Tensor, from: tf.Tensor, to: tf.Tensor): tf.Tensor =>
  linearWith(
    x,
    [from, to],
    (rows, [there]) => rowsAt(rows, there!),
    (dy, [, back]) => rowsAt(dy, back!),
  )

const rowsAt = (x: tf.Tensor, places: tf.Tensor): tf.Tensor =>
  tf.gather(tf.concat([tf.zeros([1, x.shape[1]!]), x]), places)

const repeated = (x: tf.Tensor, times: number): tf.Tensor => tf.concat(Array.from({ length: times }, () => x))

/** Sums the rows of each token's choices: [topK * n, ...] -> [n, ...]. */
const sumOfChoices = (x: tf.Tensor, topK: number): tf.Tensor =>
  tf.sum(tf.reshape(x, [topK, x.shape[0]! / topK, x.shape[1]!]), 0)
