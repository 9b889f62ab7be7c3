import type { Registry } from 'prom-client'
import { systemClock } from '../core/time/clock.ts'
import { RunAccess } from '../network/access/run-access.ts'
import { libp2pTransport } from '../network/libp2p/transport.ts'
import { StatusObserver } from '../network/membership/status-observer.ts'
import type { PeerId, Transport } from '../network/transport.ts'
import { type Invitation, introducersOf } from '../run/access/invitation.ts'
import { runId } from '../run/specification/run-id.ts'
import type { RunSpecification } from '../run/specification/schema.ts'
import { type FindRunInit, findRun } from './connection/find-run.ts'
import { rulesOf } from './member/rules.ts'
import { type ObservedStatus, withReports } from './orders/observed-reports.ts'

export interface ObserveInit extends Pick<FindRunInit, 'waitTimeout'> {
  /** The registry that gets libp2p's own metrics. */
  metrics?: Registry
  /** Called once, when the run is known. */
  onRun(run: { run: string; specification: RunSpecification }): void
  onStatus(peer: PeerId, status: ObservedStatus): void
}

/** A running observer. */
export interface Observing {
  /** The observer's connection to the swarm. */
  transport: Transport
  stop(): Promise<void>
}

/**
 * Reaches a swarm without joining it, under a new identity and without an address of its own.
 * @throws MurmurError `INVITATION_MALFORMED`, `NOT_ADMITTED` if the invitation has expired or is for one peer
 */
export async function visit(invitation: Invitation, metrics?: Registry): Promise<Transport> {
  const transport = await libp2pTransport({ listen: [], bootstrap: introducersOf(invitation), metrics })
  const guarded = await new RunAccess({ clock: systemClock }).guard(transport, invitation.ticket)
  await guarded.start()
  return guarded
}

/**
 * Subscribes to a run's statuses as an observer. It hosts, trains and
 * publishes nothing, so no peer picks it as a partner.
 * @throws MurmurError `INVITATION_MALFORMED`, `NOT_ADMITTED`, `PEER_UNREACHABLE`, `RUN_MISMATCH`, `PROTOCOL_MISMATCH`
 */
export async function observeRun(invitation: Invitation, init: ObserveInit, signal: AbortSignal): Promise<Observing> {
  await using resources = new AsyncDisposableStack()
  const transport = await visit(invitation, init.metrics)
  resources.defer(() => transport.stop())
  const { specification } = await findRun(transport, invitation, signal, { waitTimeout: init.waitTimeout })
  const run = runId(specification)
  init.onRun({ run, specification })
  const isSparse = rulesOf(specification).isReplicated
  const onStatus = withReports({ transport, clock: systemClock, run, isSparse }, init.onStatus, signal)
  const observer = new StatusObserver({ transport, clock: systemClock }, { run, onStatus })
  resources.defer(() => observer.stop())
  await observer.start(signal)
  const held = resources.move()
  return { transport, stop: () => held.disposeAsync() }
}
