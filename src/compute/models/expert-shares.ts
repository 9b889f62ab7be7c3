import * as tf from '@tensorflow/tfjs-core'

/**
 * Returns how many tokens each expert is to get from a peer in training, relative to an even spread. The experts that
 * the peer trains get more, because without feedback no expert learns from the tokens that pass a read-only copy.
 * @param own for each expert, whether this peer trains it
 * @param topK the number of experts that a token passes. A peer that trains fewer spreads its tokens evenly.
 * @param copyShare the share of each expert that the peer does not train
 */
export function expertShares(own: readonly boolean[], topK: number, copyShare: number): readonly number[] {
  const count = own.filter(Boolean).length
  if (count < topK || count === own.length) return own.map(() => 1)
  return own.map(isOwn => (isOwn ? (own.length - copyShare * (own.length - count)) / count : copyShare))
}

/**
 * Raises the router's logits for the experts with a share of 1 or more, for all tokens alike, just until the other
 * experts get no more than their shares. They retain the tokens that prefer them most. The bias is one number for the
 * whole batch, so it tells a token next to nothing about later ones.
 * @param logits the router's logits, [tokens, experts]
 */
export function withinShares(logits: tf.Tensor, shares: readonly number[], topK: number): tf.Tensor {
  const isOwn = shares.map(share => share >= 1)
  const [own, others] = [true, false].map(wanted => [...shares.keys()].filter(e => isOwn[e] === wanted))
  if (others!.length === 0) return logits
  const best = (experts: number[], k: number) => tf.topk(tf.gather(logits, tf.tensor1d(experts, 'int32'), 1), k).values
  // A token's k-th best other expert competes with the k-th last of its top own experts. Each lead that exceeds the
  // bias is one choice of another expert.
  const rivals = Array.from({ length: Math.min(topK, others!.length) }, (_, k) => topK - 1 - k)
  const beaten = tf.gather(best(own!, topK), tf.tensor1d(rivals, 'int32'), 1)
  const lead = tf.reshape(tf.sub(best(others!, rivals.length), beaten), [-1])
  const share = others!.reduce((sum, e) => sum + shares[e]!, 0) / shares.length
  const most = Math.max(1, Math.floor(share * topK * logits.shape[0]!))
  if (most >= lead.size) return logits
  // The bias lies between the smallest lead that is to win and the largest that is not.
  const bias = tf.relu(tf.mean(tf.slice(tf.topk(lead, most + 1).values, [most - 1], [2])))
  return tf.add(logits, tf.mul(bias, tf.tensor1d(isOwn.map(Number))))
}
