import type { Recorded } from '../../core/events/telemetry.ts'
import { systemClock } from '../../core/time/clock.ts'
import type { SwarmState } from '../../dashboard/api/state.ts'
import { PeerNames } from '../../dashboard/timeline/peer-names.ts'
import { emptySwarm, lookAtAlerts, observe, type Swarm } from '../../dashboard/timeline/swarm-record.ts'
import { type SwarmViewContext, standingAlerts, swarmState, viewContext } from '../../dashboard/view/swarm-state.ts'
import type { PeerSummary } from '../../run/records/summary.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/**
 * Folds recorded events into the state of a swarm, for the terminal. It uses the dashboard's code, so that both show
 * the same figures and the same verdict.
 */
export class WatchedSwarm {
  readonly #swarm: Swarm = emptySwarm()
  readonly #names: PeerNames = new PeerNames()
  readonly #context: SwarmViewContext
  #receivedAt = 0

  constructor(specification: RunSpecification | undefined) {
    this.#context = viewContext({ specification, nameOf: peer => this.nameOf(peer) })
  }

  add(event: Recorded): void {
    this.#names.learn(event)
    lookAtAlerts(this.#swarm, event.time, (swarm, at) => standingAlerts(swarm, at, this.#context))
    observe(this.#swarm, event)
    this.#receivedAt = systemClock.now()
  }

  nameOf(peer: string): string {
    return this.#names.nameOf(peer)
  }

  /** Returns the summary of the events that a peer itself recorded. */
  summary(peer: string): PeerSummary | undefined {
    return this.#swarm.peers.get(peer)?.summary
  }

  recentLoss(peer: string): number | undefined {
    return this.#swarm.peers.get(peer)?.recentLoss
  }

  /** Returns the summaries of all peers whose own events arrived, in order of appearance. */
  summaries(): PeerSummary[] {
    return Array.from(this.#swarm.peers.values()).flatMap(({ summary }) => summary ?? [])
  }

  /** Returns the present state. While no events arrive, their time is advanced by this machine's clock. */
  state(): SwarmState {
    return swarmState(this.#swarm, this.#swarm.time + systemClock.now() - this.#receivedAt, this.#context)
  }
}
