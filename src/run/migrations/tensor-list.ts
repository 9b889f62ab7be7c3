// The run of a user's own loop pins the hash of its `tensors-*.json`, so a stored list is never rewritten. Instead,
// today's description of a model is taken back to each earlier form, to see whether it is the model of that run.

interface DescribedModel {
  tensors: readonly { name: string; role?: string | undefined }[]
  constants: Record<string, number[]>
  fixed?: Record<string, unknown> | undefined
}

/**
 * Returns the texts that earlier releases stored for a list. Up to 0.9.0, lists had no settings and no unsaved tensors,
 * and one without roles stated no version.
 */
export function earlierListTexts(list: object): string[] {
  const earlier = { ...list, settings: undefined, unsaved: undefined }
  return [JSON.stringify({ version: 2, ...earlier }), JSON.stringify(earlier)]
}

/**
 * Returns a loop's model as earlier releases may have described it. They sampled frozen tensors that are never used,
 * which only the stored list still names. Up to 0.7.0 they described no tokenizer, and at first not even roles, so
 * that constants were averaged too. Up to 0.9.0, masks of 0 and 1 were averaged as statistics.
 */
export function earlierDescriptions<Model extends DescribedModel>(model: Model, stored?: DescribedModel): Model[] {
  const sampled = { ...withAveragedMasks(model, stored), constants: { ...stored?.constants, ...model.constants } }
  const withoutTokens = { ...sampled, tokens: undefined }
  const tensors = model.tensors.map(({ role: _, ...tensor }) => tensor)
  return [
    sampled,
    withoutTokens,
    { ...withoutTokens, tensors, fixed: undefined, labels: undefined, features: undefined },
  ]
}

function withAveragedMasks<Model extends DescribedModel>(model: Model, stored?: DescribedModel): Model {
  const averaged = new Set(stored?.tensors.filter(({ role }) => role === 'statistic').map(({ name }) => name))
  return {
    ...model,
    tensors: model.tensors.map(tensor =>
      tensor.role === 'constant' && averaged.has(tensor.name) ? { ...tensor, role: 'statistic' } : tensor,
    ),
    fixed: model.fixed && Object.fromEntries(Object.entries(model.fixed).filter(([name]) => !averaged.has(name))),
  }
}
