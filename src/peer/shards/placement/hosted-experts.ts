import type { ExpertData } from '../../../compute/data/open-data.ts'
import { expertsOf, mixtureOf } from '../../../compute/models/registry.ts'
import { MurmurError } from '../../../core/errors.ts'
import { expertName } from '../../../core/model/shard-layout.ts'
import { systemClock } from '../../../core/time/clock.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import { lastHosted } from '../../../run/checkpoint/checkpoint.ts'
import type { RunDirectory } from '../../../run/checkpoint/run-directory.ts'
import { ALL_EXPERTS, namedExperts } from '../../../run/specification/named-experts.ts'
import { runId } from '../../../run/specification/run-id.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { askForExpert } from './assign-experts.ts'
import { leastHosted, refuseOwnText } from './choose-experts.ts'

/** What a user decides about the experts of a model. */
export interface HostingInit {
  /**
   * The names of the experts to host, such as `expert-2`, or `all`; or the name of one stage or slice. @default those
   * of the last session, else the one that the fewest peers host
   */
  experts?: readonly string[]
  /**
   * Whether all text of this machine belongs to the one expert that is hosted here. @default false: the router sorts it
   */
  ownText?: boolean
}

/** The experts that a peer is to host. */
export interface Hosting {
  /** The router and the hosted experts, for a model in which a peer holds only the experts that it hosts. */
  experts?: ExpertData | undefined
  /** The names of the experts that the peer trains at first, for a model in which it holds all. @default all */
  trains?: readonly string[]
  /** The experts that the peer's user has chosen, which it never leaves to others. */
  keeps?: readonly string[]
}

interface HostingPeer {
  specification: RunSpecification
  directory: RunDirectory
  /** The run's router, which assigns texts to experts; undefined for a model without experts. */
  router: Uint8Array | undefined
  /** How to reach other peers; undefined for a peer without a swarm, which hosts all experts. */
  swarm?: { transport: Transport; isFirst: boolean; introducer?: PeerId | undefined } | undefined
}

/**
 * Decides which experts a peer hosts: those that its user names, else those of its last session, else the one that the
 * fewest peers host.
 * @throws MurmurError `USAGE`
 */
export async function openHosting(peer: HostingPeer, init: HostingInit, signal: AbortSignal): Promise<Hosting> {
  const { model } = peer.specification
  const mixture = mixtureOf(model)
  if (mixture) return await openMixture(peer, init, mixture, signal)
  return { experts: await openExperts(peer, init, signal) }
}

/**
 * Chooses the experts to train in a token-routed mixture. The first peer of a run trains all, until others take some.
 */
async function openMixture(
  peer: HostingPeer,
  { experts: wanted, ownText }: HostingInit,
  { experts = 0, copyEvery }: NonNullable<ReturnType<typeof mixtureOf>>,
  signal: AbortSignal,
): Promise<Hosting> {
  refuseOwnText(ownText)
  const keeps = namedExperts(wanted ?? [], experts).map(expertName)
  if (!peer.swarm || copyEvery === 0) return {}
  if (keeps.length === experts) return { keeps } // trains all for good, which every backend can
  if (wanted) return { trains: keeps, keeps }
  const trains = await lastHosted(peer.directory.paths.checkpoints)
  if (trains) return { trains }
  return {
    trains: peer.swarm.isFirst
      ? namedExperts([ALL_EXPERTS], experts).map(expertName)
      : [expertName(await freest(peer, experts, signal))],
  }
}

/** Chooses the hosted experts of a model that routes whole sequences. Returns undefined for a model without experts. */
async function openExperts(
  peer: HostingPeer,
  { experts: wanted, ownText = false }: HostingInit,
  signal: AbortSignal,
): Promise<ExpertData | undefined> {
  const { specification, directory, router, swarm } = peer
  const experts = expertsOf(specification.model)
  if (experts === undefined || !router) {
    refuseOwnText(ownText)
    // This throws an error which says that the model has no experts.
    if (wanted) namedExperts(wanted, undefined)
    return undefined
  }
  const named = swarm ? (wanted ?? (await lastHosted(directory.paths.checkpoints))) : [ALL_EXPERTS]
  const hosted = named ? namedExperts(named, experts) : [await freest(peer, experts, signal)]
  if (ownText && hosted.length !== 1) {
    const message = `Expected --own-text with one expert, to which the text belongs, got ${hosted.length}: pass --host`
    throw new MurmurError({ code: 'USAGE', message, details: { hosted } })
  }
  return { router, hosted, ...(ownText && { ownText }) }
}

/** Returns the index of the expert that the fewest peers host. */
async function freest({ specification, swarm }: HostingPeer, experts: number, signal: AbortSignal): Promise<number> {
  if (!swarm || swarm.isFirst) return 0
  const { transport, introducer } = swarm
  const components = { transport, clock: systemClock }
  if (introducer) return await askForExpert(components, introducer, experts, signal)
  const shards = Array.from({ length: experts }, (_, index) => expertName(index))
  const run = { run: runId(specification), shards, heartbeat: specification.heartbeat.interval }
  return shards.indexOf((await leastHosted(components, run, signal))[0]!)
}
