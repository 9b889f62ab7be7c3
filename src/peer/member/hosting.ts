import type { ShardResult } from '../../core/events/run-report.ts'
import type { LongVector } from '../../core/vectors/long-vector.ts'
import type { Status } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'
import type { ShardCopy } from '../../run/checkpoint/copy-store.ts'
import type { SavedShards, ShardClaims } from '../../run/checkpoint/shard-claims.ts'
import type { KeptCopies } from '../transfer/serve-state.ts'

/** The values that the hosts of a split model have chosen for its best candidate. */
export interface AgreedBest {
  candidate: string
  /** The step of the first shard's holder. */
  step: number
  shards: readonly ShardResult[]
  /** The hash that follows from the shards. */
  model: string
}

/**
 * Called while the trainer holds these values, this peer's share of the agreed model.
 * @param canMeasure whether a validation now measures that very model
 */
export type TrialScore = (values: Float32Array, canMeasure: boolean) => Promise<void>

/** The best model of a run with stages, slices or pinned experts, of which each host stores its own shards. */
export interface SplitBest {
  /** Whether these peers, together with this one, host every shard. */
  isCoveredBy(peers: readonly PeerId[]): boolean
  /** Set by `assemble`, if it finds a holder for each shard of a candidate. */
  readonly agreed: AgreedBest | undefined
  /** Otherwise, the shards of this peer's best candidate that no host has. */
  readonly lacking: readonly string[]
  /**
   * Has all hosts load the agreed model, so that the sites can score it. Every peer calls this once, after all have
   * told their results.
   * @param init whether this peer sees a need for it, and the longest wait for another peer
   */
  tryOut(init: { isDue: boolean; waitMs: number }, score: TrialScore, signal: AbortSignal): Promise<void>
}

/** Whether a stored model has the shards that a peer holds now. The peer may have moved, or host other experts. */
export function isOfHosts(
  stored: { hosts?: readonly string[] | undefined },
  { hosting, hosts }: { hosting: Pick<Hosting, 'form'>; hosts: readonly string[] },
): boolean {
  return hosting.form === 'whole' || hosting.form === 'mixture' || stored.hosts?.join() === hosts.join()
}

/**
 * What a peer does because its model is split among peers, into pipeline stages, tensor slices or experts. A site calls
 * the methods in the order in which they stand here.
 */
export interface Hosting {
  /** A `cut` model has stages or slices. With `experts` a peer holds only its own ones, and in a `mixture` also copies of the others. */
  readonly form: 'whole' | 'cut' | 'experts' | 'mixture'
  /** The versions of all stages, slices or experts, for reports and checkpoints. Only a peer that may lack some of them has this. */
  readonly versions?: { claims(): ShardClaims; onClaims(peer: PeerId, claims?: ShardClaims): void; save(): SavedShards }
  /** The copies of other hosts' shards that this peer keeps, and that joiners may fetch. */
  readonly kept?: KeptCopies & { read(name: string): Promise<ShardCopy | undefined> }
  /** Present with `versions`. */
  readonly best?: SplitBest
  /** Tells a download which experts no other peer can send. */
  readonly experts?: {
    unshared(): string[]
    begin(names: readonly string[], into: Float32Array, signal: AbortSignal): Promise<void>
  }
  /** The sites for which the host of a later stage or slice works. A peer that trains on its own data has none. */
  readonly servedSites?: { readonly step: number; isOver(): boolean } | undefined
  /** Fires when this peer is to host the stage or slice `movesTo` instead of its own. */
  readonly moving: AbortSignal
  readonly movesTo: number | undefined

  /** Begins to answer other hosts. Called before the first heartbeat. */
  open(): Promise<void>
  /**
   * Finds the newest values of the hosted shards. The trainer must be idle.
   * @param follow catches up with other hosts of the same shards, and returns the shards that it took, or undefined if
   * the site was not behind
   * @returns whether the site was behind
   */
  catchUp(follow: () => Promise<readonly string[] | undefined>, signal: AbortSignal): Promise<boolean>
  /** Called after joining and after each pause, before averaging starts. */
  onJoined(wasBehind: boolean, signal: AbortSignal): Promise<void>
  /** Puts the hosts' exact values in place of this peer's rounded copies, in a copy of the starting model. Never rejects. */
  completeStart?(parameters: LongVector, signal: AbortSignal): Promise<void>
  /** Starts the tasks that run until training is over. */
  watch(signal: AbortSignal): Promise<void>[]
  /** Holds back a new run until each expert has a host. */
  awaitExperts(signal: AbortSignal): Promise<void>
  /** Waits for the hosts that a step calls, or until `moving` fires. */
  awaitHosts(signal: AbortSignal): Promise<void>

  /** Runs the steps, and interrupts them while a shard is missing. */
  train(steps: (signal: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<void>
  onStep(step: number): void
  onStatus(peer: PeerId, status: Status): void
  /** Whether a peer holds another version of a hosted shard, so that the two must not average. */
  isApart(peer: PeerId): boolean

  /** Ends all changes of which shards this peer trains. Called before the final mean is planned. */
  settle(): Promise<void>
  /** Whether the model would be incomplete if the run ended now. */
  lacksHost(): boolean
  /** Fetches the newest copies of other hosts' shards. Called when those have finished. */
  renewCopies(signal: AbortSignal): Promise<void>
  /** Agrees with the other hosts on the final values of each shard. Averaging must be over. @returns undefined for a whole model */
  assemble(waitMs: number, signal: AbortSignal): Promise<ShardResult[] | undefined>
  /** Brings the final shards together, and serves other peers until they no longer need this one. */
  finish(signal: AbortSignal): Promise<void>

  /** Gives other peers the shards that only this one has. Called before a pause and before leaving. Never rejects. */
  handOver(): Promise<void>
  close(): void
}

/** The empty implementation, for a peer that holds the whole model. The other forms override what they need. */
export class WholeModel implements Hosting {
  readonly form: Hosting['form']
  readonly moving: AbortSignal = new AbortController().signal

  constructor(form: Hosting['form']) {
    this.form = form
  }

  get movesTo(): number | undefined {
    return undefined
  }

  async open(): Promise<void> {}
  async catchUp(...[follow]: Parameters<Hosting['catchUp']>): Promise<boolean> {
    return (await follow()) !== undefined
  }
  async onJoined(_wasBehind: boolean, _signal: AbortSignal): Promise<void> {}
  watch(_signal: AbortSignal): Promise<void>[] {
    return []
  }
  async awaitExperts(_signal: AbortSignal): Promise<void> {}
  async awaitHosts(_signal: AbortSignal): Promise<void> {}

  train(...[steps, signal]: Parameters<Hosting['train']>): Promise<void> {
    return steps(signal)
  }
  onStep(_step: number): void {}
  onStatus(_peer: PeerId, _status: Status): void {}
  isApart(_peer: PeerId): boolean {
    return false
  }

  async settle(): Promise<void> {}
  lacksHost(): boolean {
    return false
  }
  async renewCopies(_signal: AbortSignal): Promise<void> {}
  async assemble(_waitMs: number, _signal: AbortSignal): Promise<ShardResult[] | undefined> {
    return undefined
  }
  async finish(_signal: AbortSignal): Promise<void> {}

  async handOver(): Promise<void> {}
  close(): void {}
}
