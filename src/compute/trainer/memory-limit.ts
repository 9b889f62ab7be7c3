import prettyBytes from 'pretty-bytes'
import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { isExpert } from '../../core/model/shard-layout.ts'
import { type OptimizerConfig, optimizerState } from '../optim/registry.ts'

/**
 * Returns the bytes for parameters, gradients and optimizer state. Activations and buffers for averaging come on top.
 */
export function trainingBytes(layout: ParameterLayout, optimizer: OptimizerConfig): number {
  const state = Object.values(optimizerState(optimizer, layout)).reduce((sum, { length }) => sum + length, 0)
  return Float32Array.BYTES_PER_ELEMENT * (2 * layout.length + state)
}

/** Returns the bytes for the sums of the gradients of copied experts. */
export function feedbackBytes({ shards }: ParameterLayout): number {
  const experts = shards.filter(({ name }) => isExpert(name))
  return Float32Array.BYTES_PER_ELEMENT * experts.reduce((sum, { length }) => sum + length, 0)
}

/**
 * Checks the bytes that training needs against `--memory`.
 * @throws MurmurError `USAGE` if a model, or a peer's share of it, needs more than its user allows
 */
export function requireMemory(needed: number, allowed: number | undefined): void {
  if (allowed === undefined || needed <= allowed) return
  throw new MurmurError({
    code: 'USAGE',
    message: `Expected --memory to be at least ${prettyBytes(needed)}, for parameters, gradients and optimizer state, got ${prettyBytes(allowed)}: a run with more \`stages\` or \`slices\` needs less (see \`murmur plan\`)`,
    details: { needed, allowed },
  })
}
