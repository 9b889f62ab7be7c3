import type { SumName } from '../../core/vectors/parameters.ts'
import { requireFinite } from '../aggregation/plausible.ts'
import type { Averager, AveragerComponents, LastStep, SavedOuterState } from '../averager.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import { agreeOnSum } from '../rounds/sum-names.ts'
import { type NeighbourCalls, RuleNeighbours } from './rule-neighbours.ts'
import { RuleState, SiteState } from './rule-state.ts'
import { type Allocate, synchronousAverager as averagerOf, type Mixing } from './synchronous.ts'

/** A user's synchronous algorithm: see docs/reference/own-rule.md. */
interface Rule extends Omit<Mixing, 'mix' | 'reduce'> {
  /**
   * Vectors that are the same at all sites. Checkpoints hold them, and a site that lacks them gets them before its next
   * averaging round.
   */
  sharedState?: Readonly<Record<string, Float32Array>>
  /**
   * Vectors that belong to this site alone, and never leave it. Checkpoints hold them. The hooks may change them at any
   * time, because the changes of a failed averaging round are undone.
   */
  siteState?: Readonly<Record<string, Float32Array>>
  mix(group: PeerGroup & LastStep & NeighbourCalls, values: Float32Array): Promise<unknown>
  reduce?(group: PeerGroup & LastStep & NeighbourCalls, gradient: Float32Array): Promise<unknown>
}

/** An averager that holds training up after every `every` steps until all peers have averaged. */
export function synchronousAverager(
  components: AveragerComponents,
  init: Parameters<typeof averagerOf>[1],
  createRule: (allocate: Allocate) => Rule,
): Averager {
  return averagerOf(components, init, allocate => mixingOf(createRule(allocate), components, allocate))
}

function mixingOf(rule: Rule, { shards, lastStep, run, regionOf }: AveragerComponents, allocate: Allocate): Mixing {
  const longest = shards.reduce((sum, { length }) => sum + length, 0)
  const shared = new RuleState(rule.sharedState ?? {}, longest)
  const site = new SiteState(rule.siteState ?? {})
  const neighbours = new RuleNeighbours({ seed: run, regionOf }, longest, allocate)
  let starting: Float32Array
  const inRound = (hook: 'mix' | 'reduce') => async (group: PeerGroup, values: Float32Array, name?: SumName) => {
    const action = name ? await agreeOnSum(group, name) : 'sum'
    if (action !== 'sum') return action
    const own = lastStep?.() ?? { step: 0, learningRate: Number.NaN }
    const last = rule.sharedState ? await shared.align(group, own) : own
    site.beginAttempt()
    // The step is no third argument, because a hook may be a `GroupMean.mean`, which has one of its own.
    const result = await rule[hook]!({ ...group, ...last, ...neighbours.callsOf(group) }, values)
    // State that is not finite would spoil every later round, and outlast a restart.
    for (const vector of Object.values(rule.siteState ?? {})) requireFinite(vector)
    return result
  }
  const counted = (hook: 'commit' | 'commitGradient') => () => {
    rule[hook]?.()
    site.commit()
    shared.age++
  }
  const begin = (values: Float32Array): void => {
    starting = values
    rule.begin?.(values)
    site.commit()
  }
  /** Restores the site's own vectors, and returns the rest. A site that hosts other shards now restores nothing. */
  const restoreOwn = (saved: SavedOuterState): SavedOuterState | undefined => {
    if (saved.phi.length !== shared.length + site.committed.length) return undefined
    site.restore(saved.phi.subarray(shared.length))
    return { ...saved, phi: saved.phi.subarray(0, shared.length) }
  }
  const outer: Mixing['outer'] = {
    get state() {
      return shared.save(site.committed)
    },
    resume(saved, isExact) {
      const rest = restoreOwn(saved)
      if (rest) shared.restore(rest)
      if (!isExact) begin(starting)
    },
    resumeOwn(saved) {
      restoreOwn(saved)
      begin(starting)
    },
  }
  return {
    begin: rule.begin && begin,
    mix: inRound('mix'),
    commit: counted('commit'),
    reduce: rule.reduce && inRound('reduce'),
    commitGradient: counted('commitGradient'),
    outer: rule.sharedState || rule.siteState ? outer : rule.outer,
  }
}
