import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { median } from '../../core/median.ts'
import { keyDocumentation } from '../../core/settings/setting.ts'
import type { PeerId } from '../../network/transport.ts'
import { wireFormat } from '../compression/wire-format.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'

// A secure averaging round opens with every member's position, which holds none of its parameters. All derive the same
// plan from these.

/** The smallest group of a secure sum. In a smaller one, whoever knows the sum knows too much about the others. */
export const LEAST_MEMBERS = 4

/** The default of `every`, which a short run of sites with their own data shortens. */
export const USUAL_PERIOD = 20

export const BONAWITZ = 'Bonawitz et al. 2017, doi:10.1145/3133956.3133982'

/** The setting `secure` of algorithms whose peers meet in groups. */
export const secure = () =>
  z.boolean().default(false).register(keyDocumentation, {
    description: 'Secure aggregation: a group of at least 4 peers learns only the sum of its parameters.',
    source: BONAWITZ,
  })

const count = z.int().min(0)
const flag = z.number().transform(Boolean)

/** Where a member stands in the run. The fields are in their order on the wire. */
const position = z.object({
  /** The fingerprint of the member's common mean. Without a mean, `generation` is -1. */
  fingerprint: count,
  generation: z
    .int()
    .min(-1)
    .max(2 ** 40),
  /** The member's steps that are in no sum yet. */
  fresh: count,
  /** The steps that the member has still to make; -1 if unknown. */
  remaining: z.int().min(-1),
  /** The most steps that the member makes between two averaging rounds. */
  period: z.number().min(1),
  /** How much the member should count in the model; 0 if like the others. */
  share: z.number().min(0),
  isFinished: flag,
  /** Whether the member expects a site that is not in the averaging round. */
  awaitsSite: flag,
  hasMoments: flag,
  /** Whether the member's change from the common mean is too large for the fine fixed point. */
  needsRange: flag,
})

export type Position = z.output<typeof position> & { peer: PeerId }

const FIELDS = position.keyof().options

/** The number of first fields that travel as notes, which preserve large integers exactly. */
const NOTES = 4

/** A weight stays within this factor of the median, or the mean would be one site's parameters. */
const WEIGHT_RANGE = 10

/**
 * Sends this site's position to all members, and receives theirs.
 * @returns the positions of all members, in their order
 * @throws MurmurError `MESSAGE_INVALID`
 */
export async function swapPositions(group: PeerGroup, own: Position): Promise<Position[]> {
  const numbers = FIELDS.map(field => Number(own[field]))
  const [notes, values] = [numbers.slice(0, NOTES), Float32Array.from(numbers.slice(NOTES))]
  const format = wireFormat('float32')
  const heard = group.members.map(async peer => {
    const theirs = values.slice()
    const said = [...(peer === group.self ? notes : await group.receive(peer, 'position', theirs, format)), ...theirs]
    const { data } = position.safeParse(Object.fromEntries(FIELDS.map((field, i) => [field, said[i]])))
    if (data) return { ...data, peer }
    throw new MurmurError({ code: 'MESSAGE_INVALID', message: `Expected a position in the run from peer ${peer}` })
  })
  const others = group.members.filter(peer => peer !== group.self)
  await group.all([...heard, ...others.map(peer => group.send(peer, 'position', values, format, notes))])
  return await Promise.all(heard)
}

/**
 * Selects the members whose changes are added up; none if they are too few. A site without new steps would hide nobody,
 * since all know that it adds zeros.
 */
export function contributors(all: readonly Position[]): Position[] {
  const fresh = all.filter(each => each.fresh > 0)
  return fresh.length >= LEAST_MEMBERS ? fresh : []
}

/**
 * A site's weight in the sum, in (0, 1]. It is its share divided by its steps, so that more steps buy no influence
 * (Wang et al. 2020, arXiv:2007.07481).
 */
export function weightOf(peer: PeerId, group: readonly Position[]): number {
  const weights = boundedWeights(group)
  return weights[group.findIndex(each => each.peer === peer)]! / Math.max(...weights)
}

type Weighed = Pick<Position, 'share' | 'fresh'>

/** The weights of an unmasked sum, relative to the median. @param largest returns the bound on the shares */
export function plainWeights(group: readonly Weighed[], largest = (_: number[]): number => Infinity): number[] {
  const usualShare = median(group.flatMap(({ share }) => share || [])) || 1
  const shares = group.map(({ share }) => share || usualShare)
  const most = largest(shares)
  const raw = group.map(({ fresh }, i) => Math.min(most, shares[i]!) / fresh)
  const usual = median(raw)
  return raw.map(each => Math.min(WEIGHT_RANGE, Math.max(1 / WEIGHT_RANGE, each / usual)))
}

/** The weights of a masked sum, which must also hide its largest site. */
export const boundedWeights = (group: readonly Weighed[]): number[] => plainWeights(group, largestHidden)

/**
 * The largest share that a sum still hides. Each of the two largest sites can subtract itself from a sum, so the
 * remaining ones must hide the other. Independent gradients add up by their squares: at this share, the remaining sites
 * make a third of what is left.
 */
function largestHidden(shares: readonly number[]): number {
  const remaining = shares.toSorted((a, b) => b - a).slice(2)
  return Math.sqrt(2 * remaining.reduce((sum, share) => sum + share * share, 0)) || Infinity
}

/** A site's share of what an averaging round adds to the model. */
export function influenceOf(peer: PeerId, group: readonly Position[]): number {
  const amounts = boundedWeights(group).map((weight, i) => weight * group[i]!.fresh)
  return amounts[group.findIndex(each => each.peer === peer)]! / amounts.reduce((sum, amount) => sum + amount)
}

/**
 * A site's steps until the next averaging round. All take the same fraction of what they have left, so their last steps
 * fall into one sum.
 */
export function stepsOfTurn({ remaining, period }: Position, all: readonly Position[]): number {
  if (remaining <= 0) return period
  const left = all.flatMap(each => (each.isFinished ? [] : each.remaining > 0 ? each.remaining : Infinity))
  const wanted = Math.min(
    ...all.flatMap(each => (!each.isFinished && each.remaining > 0 ? each.period / each.remaining : [])),
  )
  // Enough sites must make a step in every round.
  const fraction = Math.max(wanted, 1 / (left.sort((a, b) => b - a)[LEAST_MEMBERS - 1] ?? Infinity))
  return fraction >= 1 ? remaining : Math.min(remaining - 1, Math.round(fraction * remaining))
}

/**
 * Regroups members so that each group is large enough for a secure sum. Groups that are too small become one, or join
 * another.
 */
export function largeEnough<T>(groups: readonly (readonly number[])[], members: readonly T[]): T[][] {
  const large = groups.filter(group => group.length >= LEAST_MEMBERS)
  const rest = [...members.keys()].filter(rank => !large.some(group => group.includes(rank)))
  if (rest.length < LEAST_MEMBERS) rest.push(...(large.pop() ?? []))
  return [...large, rest].map(group => members.filter((_, rank) => group.includes(rank)))
}
