import { sha256Of } from '../../../core/bytes/sha256.ts'
import { messageOf } from '../../../core/errors.ts'
import type { ShardResult } from '../../../core/events/run-report.ts'
import { warn } from '../../../core/events/telemetry.ts'
import type { Shard } from '../../../core/model/layout.ts'
import { expertLayout, isExpert } from '../../../core/model/shard-layout.ts'
import { Semaphore } from '../../../core/time/semaphore.ts'
import { hashLong } from '../../../core/vectors/long-vector.ts'
import type { PeerId } from '../../../network/transport.ts'
import type { BestShard, FinalShard } from '../../../run/checkpoint/shard-claims.ts'
import { runId } from '../../../run/specification/run-id.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import type { Site } from '../../sites/roster.ts'
import { oversizedExperts } from '../../transfer/expert-size.ts'
import { fetchShardVector } from '../../transfer/fetch-shard-vector.ts'
import type { ShardVersions } from './shard-versions.ts'

export const TRUNK = 'trunk'

/**
 * The milliseconds between two questions to a host that has not finished, the streams that are open at once, and the
 * hosts that are asked for each shard.
 */
const ASKING = { everyMs: 500, atOnce: 8, hosts: 4 }

interface AssembleComponents
  extends SwarmMemberComponents,
    Pick<RunProgress, 'roster' | 'reports' | 'ownReport' | 'outcome'> {
  member: SwarmMember
  /** A mixture has `mixture`, and every other split model `parts`. */
  parts?: ShardVersions
  mixture?: { madeAt(expert: string): number | undefined }
  /** This peer's shards in best/, by name. @default it has none */
  best?: ReadonlyMap<string, BestShard>
}

type Offer = FinalShard & { peer: PeerId; trunk: string | undefined }

/**
 * Settles which values of each shard make up a split model: all peers tell their hashes, and choose by one rule. A mixture's peers then
 * replace their copies by exactly those. Averaging must be over.
 */
export async function assemble(
  components: AssembleComponents,
  { specification, waitMs }: { specification: RunSpecification; waitMs: number },
  signal: AbortSignal,
): Promise<ShardResult[]> {
  const { parts, mixture, member, ownReport, roster, transport, trainer } = components
  const own = await ownShards(components)
  ownReport.tell({ finalShards: own })
  member.sendsCopies = mixture !== undefined
  member.life.announceFinished()
  const names = parts?.names ?? trainer.layout.shards.map(({ name }) => name).filter(isExpert)
  await askHosts(components, names, waitMs, signal)
  const offers = [...offersOf(transport.id, own), ...roster.sites.flatMap(site => offersOf(site.peer, toldBy(site)))]
  const trunk = own.find(({ name }) => name === TRUNK)
  const shards = names.map(name => choose(components, name, offers, trunk?.hash))
  if (mixture) await copyExperts({ ...components, run: runId(specification) }, shards, signal)
  const steps = Math.max(...offers.filter(({ hash }) => hash === trunk?.hash).map(offer => offer.steps))
  return trunk ? [{ name: TRUNK, version: trunk.version, steps, hash: trunk.hash, host: null }, ...shards] : shards
}

/** Computes the hash of a split model from its shards' hashes, since no peer need hold it as a whole. */
export const assembledHash = (shards: readonly ShardResult[]): string =>
  sha256Of(shards.map(({ name, hash }) => `${name} ${hash ?? 'missing'}\n`).join(''))

/** Returns where a peer's stage or slice, or its trunk and each of its experts, lie in its vector. */
export function ownRanges({ trainer: { layout }, member }: Pick<AssembleComponents, 'trainer' | 'member'>): Shard[] {
  const experts = layout.shards.filter(({ name }) => isExpert(name))
  const name = member.hosting.form === 'cut' ? member.hosts[0]! : TRUNK
  return [{ name, offset: 0, length: experts[0]?.offset ?? layout.length }, ...experts]
}

async function ownShards(components: AssembleComponents): Promise<FinalShard[]> {
  const { trainer, member, parts, mixture, best, clock } = components
  const {
    hosts,
    progress: { step },
  } = member
  const { parameters } = await trainer.save()
  const shards: FinalShard[] = []
  for (const { name, ...range } of ownRanges(components)) {
    const copy = isExpert(name) && !hosts.includes(name) && { isCopy: true, steps: mixture?.madeAt(name) ?? 0 }
    shards.push({
      name,
      version: 0,
      steps: step,
      ...parts?.own(name),
      ...copy,
      ...(best?.has(name) && { best: best.get(name) }),
      hash: await hashLong(parameters, clock, range),
    })
  }
  return shards
}

async function askHosts(
  components: AssembleComponents,
  names: readonly string[],
  waitMs: number,
  signal: AbortSignal,
): Promise<void> {
  const { member, roster } = components
  const present = roster.sites.filter(site => roster.isPresent(site)).sort((a, b) => (a.peer < b.peer ? -1 : 1))
  const hosts = names.flatMap(name =>
    present.filter(({ status }) => status!.shards.includes(name)).slice(0, ASKING.hosts),
  )
  // Lingering has waited for those that still train.
  const isDone = (site: Site): boolean => toldBy(site).length > 0 || (member.averages && !site.hasFinished)
  await askUntil(components, [...new Set(hosts)], isDone, waitMs, signal)
}

/** Swaps reports with each of these peers until it is done or gone. One swap always comes first, which tells it this peer's news. */
export async function askUntil(
  { roster, reports, clock }: Pick<AssembleComponents, 'roster' | 'reports' | 'clock'>,
  sites: readonly Site[],
  isDone: (site: Site) => boolean,
  waitMs: number,
  signal: AbortSignal,
): Promise<void> {
  const end = clock.now() + waitMs
  const streams = new Semaphore(ASKING.atOnce)
  const ask = async (site: Site): Promise<void> => {
    while (roster.isPresent(site) && clock.now() < end) {
      await streams.run(() => reports.exchangeReports(site.peer, signal), signal)
      if (isDone(site)) return
      await clock.sleep(ASKING.everyMs, signal)
    }
  }
  await Promise.all(sites.map(ask))
}

/** The final shards that a site has reported. */
const toldBy = ({ report }: Site): readonly FinalShard[] => report?.finalShards ?? []

function offersOf(peer: PeerId, shards: readonly FinalShard[]): Offer[] {
  const trunk = shards.find(({ name }) => name === TRUNK)?.hash
  return shards.map(shard => ({ ...shard, peer, trunk }))
}

/**
 * Chooses the values of one shard among the offers. The hosts of a shard agree after a final mean. Otherwise each host
 * names its own values, and the other peers those of the lowest peer id.
 */
function choose(
  { parts, roster, ownReport, outcome, transport }: AssembleComponents,
  name: string,
  offers: readonly Offer[],
  trunk: string | undefined,
): ShardResult {
  const isHost = ({ peer }: Offer): boolean =>
    peer === transport.id || roster.get(peer)?.status?.shards.includes(name) === true
  const known = parts?.known(name)
  const own = parts && ownReport.told.finalShards!.find(shard => shard.name === name)?.hash
  const [best] = offers
    .filter(
      offer =>
        offer.name === name && offer.version === (known?.version ?? 0) && (isHost(offer) || (!parts && offer.isCopy)),
    )
    .sort(
      (a, b) =>
        Number(b.hash === own) - Number(a.hash === own) ||
        Number(b.trunk === trunk) - Number(a.trunk === trunk) ||
        Number(a.isCopy ?? false) - Number(b.isCopy ?? false) ||
        (a.isCopy && b.steps - a.steps) ||
        (a.peer < b.peer ? -1 : 1),
    )
  if (best) return { name, version: best.version, steps: best.steps, hash: best.hash, host: roster.named(best.peer) }
  // A finished run that is started again need not meet the others.
  const earlier = outcome.result?.shards ?? []
  const isUnchanged = ownReport.told.finalShards!.every(shard => earlier.some(({ hash }) => hash === shard.hash))
  const { version = 0, steps = 0, host = null } = known ?? {}
  return (
    earlier.find(shard => isUnchanged && shard.name === name && shard.hash) ?? {
      name,
      version,
      steps,
      hash: null,
      host,
    }
  )
}

/**
 * Replaces a mixture's copies of experts, which are quantized and some steps old, with the chosen values. If an expert
 * does not come, its hash is corrected to that of the copy.
 */
async function copyExperts(
  components: AssembleComponents & { run: string },
  shards: readonly ShardResult[],
  signal: AbortSignal,
): Promise<void> {
  const { trainer, ownReport, telemetry, clock } = components
  const state = await trainer.save()
  for (const shard of shards) {
    const { name, hash, host } = shard
    if (!host || ownReport.told.finalShards!.some(own => own.name === name && own.hash === hash)) continue
    const range = trainer.layout.shards.find(each => each.name === name)!
    const values = state.parameters.subarray(range.offset, range.offset + range.length)
    const before = values.slice()
    try {
      values.set(
        (await fetchShardVector(components, expertLayout(trainer.layout, name), [host.peer], signal)).parameters,
      )
      if (oversizedExperts(trainer.layout, state.parameters).includes(range))
        throw new Error('its values are far too large')
    } catch (error) {
      signal.throwIfAborted()
      values.set(before)
      warn(telemetry, 'collect-failed', `Could not collect ${name} from ${host.name}: ${messageOf(error)}`)
    }
    shard.hash = await hashLong(values, clock)
  }
  await trainer.restore(state)
}
