// A run pins the hash of its model file, so a file that was written for release 0.1 cannot be brought up to date.
// This file imports nothing, which lets the loader in compute/models use it.

/** The name under which such a file imports this package. */
export const FORMER_PACKAGE = 'murmuration'

/**
 * Turns the `group` numbers of such a file's parameters into parts. Its checkpoints have the tensors in the order of
 * these numbers, and those with the same number share a shard.
 */
export function groupsAsParts<T extends { part?: string }>(
  parameters: readonly (T & { group?: number })[],
): readonly T[] {
  const isFormer = parameters.some(each => each?.group !== undefined) && !parameters.some(each => each?.part)
  if (!isFormer) return parameters
  return parameters
    .map((parameter, index) => ({ ...parameter, group: parameter?.group ?? index }))
    .toSorted((a, b) => a.group - b.group)
    .map(parameter => ({ ...parameter, part: `parameters-${parameter.group}` }))
}
