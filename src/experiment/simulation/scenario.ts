import type { PrivacyOptions } from '../../compute/privacy/privacy-settings.ts'
import type { ChurnInit } from '../../network/simulation/churn.ts'
import type { ComputeTimeInit } from '../../network/simulation/compute-time.ts'
import type { LinksInit } from '../../network/simulation/links.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { AttackInit } from '../attacks/attacks.ts'
import type { CellRecord, CellSample } from '../cell-record.ts'
import { judgeTarget } from '../cells/outcome.ts'
import type { ScorerInit, TestSets } from '../cells/scorer.ts'
import type { FaultsInit } from '../faults/fault-schedule.ts'
import type { Target } from '../score.ts'
import type { FedAvgSettings } from '../specification/fedavg-settings.ts'
import { peerName } from '../specification/peer-names.ts'
import type { RelativeLinks } from '../specification/relative-links.ts'

/** Everything that determines a cell, which is one simulated run of an experiment, but its name. */
export interface Scenario extends Target, ScorerInit {
  /** The number of peers that begin together. */
  peers: number
  /**
   * The specification of every peer. Peers pace themselves and end as in a real run. The exception is `steps` without
   * `sites`: then the swarm as a whole makes exactly `peers` times as many steps, however its data is divided, so that
   * algorithms are compared at equal tokens.
   */
  run: RunSpecification
  /** The file of the run's `averaging.module`. */
  rule?: string
  compute: ComputeTimeInit
  links: LinksInit | RelativeLinks
  /** @default no failures */
  churn?: ChurnInit
  /** The faults of `murmur chaos`. @default none */
  faults?: FaultsInit
  /**
   * How some peers harm the others. The tokens, the samples and the totals then cover only the honest peers.
   * @default all are honest
   */
  attack?: AttackInit
  /** How every peer protects its data. Their budgets are planned, but not enforced. @default they do not */
  privacy?: PrivacyOptions
  /** Makes the peers the clients of a FedAvg server, in place of the run's `averaging`. @default they form a mesh */
  fedavg?: FedAvgSettings | null | undefined
  seed: number
  /** The number of measurements of the swarm, spread evenly over the run's tokens, after one before training. */
  samples: number
  /** Whether the cell ends at the first sample that reaches the target. @default false: it trains on all its tokens */
  stopAtTarget?: boolean
  /** The virtual seconds after which the cell ends in any case. */
  timeLimit: number
  /** Whether every sample scores all sites, even of a large swarm. @default only the last does */
  scoresAllSites?: boolean
  /** Whether every peer makes exactly `run.steps` steps, as a real one does. @default false: faster peers make more */
  ownSteps?: boolean
  /** The peers' names, which determine the order of their data. @default peer-0000, peer-0001 ... */
  names?: readonly string[]
}

export interface SimulateInit {
  signal?: AbortSignal
  /** Receives the share of the tokens that is done, in [0, 1]. */
  onProgress?(fraction: number): void
  /** Receives each sample when it has been taken. */
  onSample?(sample: CellSample): void
  /** Keeps a test set for the next cell. Its files must not change meanwhile. @default it is read again */
  testSets?: TestSets
}

export const peerNames = ({ peers, names }: Pick<Scenario, 'peers' | 'names'>): string[] =>
  Array.from({ length: peers }, (_, i) => names?.[i] ?? peerName(i))

/** Returns how a cell ends that has run out of virtual time. @param done the share of its tokens that it has trained on */
export function timeLimitReached(
  scenario: Scenario,
  samples: CellSample[],
  done: number,
): Pick<CellRecord, 'status' | 'reason'> {
  const reason = `The time limit of ${scenario.timeLimit} virtual seconds was reached with ${Math.floor(100 * done)}% of the tokens`
  // With a target, what counts is whether and when the peers reached it.
  return { status: scenario.target === undefined ? 'failed' : judgeTarget({ samples }, scenario).status, reason }
}
