import * as tf from '@tensorflow/tfjs-core'

/**
 * The tokens that each expert is to get from a peer in training, relative to an even spread: more for those that the peer trains.
 * Without feedback, no expert learns from the tokens that pass a copy.
 * @param own whether it trains each expert
 * @param topK experts that a token passes. A peer that trains fewer spreads its tokens evenly
 * @param copyShare the share of each of the others
 */
export function expertShares(own: readonly boolean[], topK: number, copyShare: number): readonly number[] {
  const count = own.filter(Boolean).length
  if (count < topK || count === own.length) return own.map(() => 1)
  return own.map(isOwn => (isOwn ? (own.length - copyShare * (own.length - count)) / count : copyShare))
}

/**
 * Raises the logits of the experts with a share of 1 or more, for all tokens alike, just until the others get no more than theirs: the
 * tokens that prefer the others most. How much is one number for the whole batch, so it tells a token next to nothing about later ones.
 * @param logits [tokens, experts]
 */
export function withinShares(logits: tf.Tensor, shares: readonly number[], topK: number): tf.Tensor {
  const isOwn = shares.map(share => share >= 1)
  const [own, others] = [true, false].map(wanted => [...shares.keys()].filter(e => isOwn[e] === wanted))
  if (others!.length === 0) return logits
  const best = (experts: number[], k: number) => tf.topk(tf.gather(logits, tf.tensor1d(experts, 'int32'), 1), k).values
  // A token's k-th best of the others competes with the k-th last of its best own ones: each lead above the bias is one choice.
  const rivals = Array.from({ length: Math.min(topK, others!.length) }, (_, k) => topK - 1 - k)
  const beaten = tf.gather(best(own!, topK), tf.tensor1d(rivals, 'int32'), 1)
  const lead = tf.reshape(tf.sub(best(others!, rivals.length), beaten), [-1])
  const share = others!.reduce((sum, e) => sum + shares[e]!, 0) / shares.length
  const most = Math.max(1, Math.floor(share * topK * logits.shape[0]!))
  if (most >= lead.size) return logits
  // Between the last choice of another's expert that stays and the first that does not.
  const bias = tf.relu(tf.mean(tf.slice(tf.topk(lead, most + 1).values, [most - 1], [2])))
  return tf.add(logits, tf.mul(bias, tf.tensor1d(isOwn.map(Number))))
}
