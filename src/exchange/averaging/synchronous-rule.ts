import type { SumName } from '../../core/parameters.ts'
import type { Averager, AveragerComponents, LastStep } from '../averager.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import { agreeOnSum } from '../rounds/sum-names.ts'
import { RuleState } from './rule-state.ts'
import { type Allocate, synchronousAverager as averagerOf, type Mixing } from './synchronous.ts'

/** A user's synchronous algorithm: see docs/reference/own-rule.md. */
interface Rule extends Omit<Mixing, 'mix' | 'reduce'> {
  /**
   * Vectors that are the same at all sites. Checkpoints hold them, and a site that lacks them gets them before its next
   * averaging round.
   */
  sharedState?: Readonly<Record<string, Float32Array>>
  mix(group: PeerGroup & LastStep, values: Float32Array): Promise<unknown>
  reduce?(group: PeerGroup & LastStep, gradient: Float32Array): Promise<unknown>
}

/** An averager that holds training up after every `every` steps until all peers have averaged. */
export function synchronousAverager(
  components: AveragerComponents,
  init: Parameters<typeof averagerOf>[1],
  createRule: (allocate: Allocate) => Rule,
): Averager {
  return averagerOf(components, init, allocate => mixingOf(createRule(allocate), components))
}

function mixingOf(rule: Rule, { shards, lastStep }: AveragerComponents): Mixing {
  const longest = shards.reduce((sum, { length }) => sum + length, 0)
  const state = rule.sharedState && new RuleState(rule.sharedState, longest)
  let starting: Float32Array
  const inRound = (hook: 'mix' | 'reduce') => async (group: PeerGroup, values: Float32Array, name?: SumName) => {
    const action = name ? await agreeOnSum(group, name) : 'sum'
    if (action !== 'sum') return action
    const own = lastStep?.() ?? { step: 0, learningRate: Number.NaN }
    // The step is no third argument, because a hook may be a `GroupMean.mean`, which has one of its own.
    return await rule[hook]!({ ...group, ...(state ? await state.align(group, own) : own) }, values)
  }
  const counted = (hook: 'commit' | 'commitGradient') => () => {
    rule[hook]?.()
    if (state) state.age++
  }
  const outer: Mixing['outer'] = state && {
    get state() {
      return state.save()
    },
    resume(saved, isExact) {
      state.restore(saved)
      if (!isExact) rule.begin?.(starting)
    },
  }
  const begin = (values: Float32Array): void => {
    starting = values
    rule.begin!(values)
  }
  return {
    begin: rule.begin && begin,
    mix: inRound('mix'),
    commit: counted('commit'),
    reduce: rule.reduce && inRound('reduce'),
    commitGradient: counted('commitGradient'),
    outer: outer ?? rule.outer,
  }
}
