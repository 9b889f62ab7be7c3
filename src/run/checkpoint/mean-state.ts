import { meanVector } from '../../core/vectors/vector.ts'
import type { CheckpointState } from './checkpoint-file.ts'

/**
 * Averages peers' checkpoints of one run and one model: their parameters, and their optimizers' state if all have it.
 * Everything else comes from the peer with the most steps.
 */
export function meanState(states: readonly CheckpointState[]): CheckpointState {
  const furthest = states.reduce((best, state) => (state.step > best.step ? state : best))
  const names = Object.keys(furthest.optimizer)
  const isComplete = states.every(({ optimizer }) => names.every(name => optimizer[name] !== undefined))
  const optimizer = isComplete
    ? Object.fromEntries(
        names.map(name => {
          const values = meanVector(states.map(state => state.optimizer[name]!.values))
          return [name, { ...furthest.optimizer[name]!, values }]
        }),
      )
    : {}
  return {
    ...furthest,
    parameters: meanVector(states.map(({ parameters }) => parameters)),
    optimizer,
    optimizerAge: isComplete ? Math.min(...states.map(({ optimizerAge }) => optimizerAge)) : 0,
  }
}
