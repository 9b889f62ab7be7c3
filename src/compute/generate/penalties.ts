/** Penalties against repetition. As in OpenAI's API, only generated tokens count, not those of the prompt. */
export interface Penalties {
  /** Subtracted from a token's logit for each time that it was generated. @default 0 */
  frequencyPenalty?: number | undefined
  /** Subtracted once from the logit of each token that was generated. @default 0 */
  presencePenalty?: number | undefined
}

export const hasPenalties = ({ frequencyPenalty, presencePenalty }: Penalties): boolean =>
  Boolean(frequencyPenalty || presencePenalty)

export function penalize(
  logits: Float32Array,
  generated: readonly number[],
  { frequencyPenalty = 0, presencePenalty = 0 }: Penalties,
): void {
  for (const token of generated) logits[token]! -= frequencyPenalty
  for (const token of new Set(generated)) logits[token]! -= presencePenalty
}
