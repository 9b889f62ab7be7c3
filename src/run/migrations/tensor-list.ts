// The run of a user's own loop pins the hash of its `tensors-*.json`, so a stored list is never rewritten. Instead,
// today's description of a model is taken back to each earlier form, to see whether it is the model of that run.

interface DescribedModel {
  tensors: readonly { name: string; role?: string | undefined }[]
  constants: Record<string, number[]>
}

/** Returns the texts that earlier releases stored for a list. Up to 0.9.0, one without roles stated no version. */
export const earlierListTexts = (list: object): string[] => [JSON.stringify(list)]

/**
 * Returns a loop's model as earlier releases may have described it. They sampled frozen tensors that are never used,
 * which only the stored list still names. Up to 0.7.0 they described no tokenizer, and at first not even roles, so
 * that constants were averaged too.
 */
export function earlierDescriptions<Model extends DescribedModel>(model: Model, stored?: DescribedModel): Model[] {
  const sampled = { ...model, constants: { ...stored?.constants, ...model.constants } }
  const withoutTokens = { ...sampled, tokens: undefined }
  const tensors = model.tensors.map(({ role: _, ...tensor }) => tensor)
  return [
    sampled,
    withoutTokens,
    { ...withoutTokens, tensors, fixed: undefined, labels: undefined, features: undefined },
  ]
}
