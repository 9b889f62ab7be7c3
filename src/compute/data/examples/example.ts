/** Tokens that a model reads from their start. */
export interface Sequence {
  tokens: number[]
  /** For each token, whether the loss counts its prediction. */
  trained: boolean[]
}

/**
 * The tokens of one record. It is the unit that is drawn, held out, counted and protected by differential privacy.
 * Where a chat template rewrites earlier turns, it has several sequences, which lie here one after the other.
 */
export interface Example extends Sequence {
  /** The index at which each further sequence begins. Absent if there is only one. */
  cuts?: readonly number[] | undefined
}

export function sequencesOf({ tokens, trained, cuts }: Example): Sequence[] {
  if (!cuts) return [{ tokens, trained }]
  return [0, ...cuts].map((start, i) => ({
    tokens: tokens.slice(start, cuts[i]),
    trained: trained.slice(start, cuts[i]),
  }))
}

export function joinSequences(sequences: readonly Sequence[]): Example {
  if (sequences.length <= 1) return sequences[0] ?? { tokens: [], trained: [] }
  let end = 0
  const cuts = sequences.slice(0, -1).map(({ tokens }) => {
    end += tokens.length
    return end
  })
  return { tokens: sequences.flatMap(each => each.tokens), trained: sequences.flatMap(each => each.trained), cuts }
}
