import { join } from 'node:path'
import * as z from 'zod'
import { encodeBase64Url } from '../../core/bytes/base64.ts'
import { MurmurError, usage } from '../../core/errors.ts'
import { readStored, writeStored } from '../../core/files/stored-json.ts'
import { type Change, listChanges } from '../../core/settings/changes.ts'
import { readRound } from '../../run/checkpoint/stored-rounds.ts'
import { changesOf } from '../../run/checkpoint/successor.ts'
import { hasBroughtData } from '../../run/migrations/sharing.ts'
import { formerTerms } from '../../run/migrations/terms.ts'
import type { Way } from '../../run/own-data/consent-gate.ts'
import { parseCanonical } from '../../run/specification/canonical.ts'
import { divisionOf } from '../../run/specification/division.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import { canonicalSpecification, runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

// A joiner's terms are the settings that its operator has agreed to. Those of a later run are compared with them before anything is sent.

/** Stored terms. `key` is the run's public key, or null if the run is public. */
const offer = z.object({
  specification: z.string(),
  key: z.string().nullable(),
  exposure: z.array(z.enum(['stage', 'slice', 'public'])).optional(),
})

const contents = z.object({ accepted: offer, refused: offer.optional() })

export interface Terms {
  specification: RunSpecification
  /** The run's public key, or null if it is public. */
  key: string | null
  /** How the site's own data may be exposed. @default in no way */
  exposure?: readonly Way[]
}

export const OBJECTIONS = {
  protection: 'weaker protection',
  data: 'another use of its data',
  exposure: 'a run that exposes its data',
  restart: 'a run that was begun anew under the same id',
  settings: 'other settings',
} as const

export interface Objection {
  kind: keyof typeof OBJECTIONS
  changes: Change[]
}

export const UNMASKED: Objection = { kind: 'protection', changes: [{ key: 'averaging.secure', from: true, to: false }] }

const fileOf = (root: string): string => join(root, 'terms.json')
const within = (key: string, sections: string): boolean =>
  sections.split(' ').some(section => key === section || key.startsWith(`${section}.`))

/** The keys of `data` that may change freely, since they only say how a site's own files are named and split. */
const NEUTRAL_DATA = 'data.paths data.images data.labels data.partitions data.validation'
const DATA_USE = 'data teacher stages slices'
/** The keys that an enrolled site lets the organizer change. Any other needs its operator. */
const WEEKLY =
  'optimizer.learningRate schedule evaluation checkpoint heartbeat steps tokens time sites.epochs sites.leastSteps batch'
/**
 * The smallest share of the accepted batch that an enrolled site takes without its operator. A smaller batch puts fewer
 * examples behind each update.
 */
const LEAST_SHARE = 0.25

export const keyText = (key: Uint8Array | undefined): string | null => (key ? encodeBase64Url(key) : null)

function exposureOf({ specification, key }: Terms): Way[] {
  return [divisionOf(specification)?.kind, key === null ? ('public' as const) : undefined].filter(
    each => each !== undefined,
  )
}

const addedExposure = (accepted: Terms, asked: Terms): Way[] => [
  ...new Set(asked.exposure).difference(new Set(accepted.exposure)),
]

/**
 * Returns the changes from the accepted terms that need the operator's consent, grouped by kind.
 * @param isEnrolled whether the site joins rounds without its operator
 */
export function objectionsTo(accepted: Terms, asked: Terms, isEnrolled: boolean): Objection[] {
  const [wasSecure, isSecure] = [accepted, asked].map(({ specification }) => runFeatures(specification).secure)
  const kindOf = ({ key, from, to }: Change): Objection['kind'] | undefined => {
    const share = typeof from === 'number' && typeof to === 'number' ? to / from : 1
    if (within(key, 'averaging') && wasSecure && !isSecure) return 'protection'
    if (within(key, NEUTRAL_DATA) || (within(key, 'averaging') && isSecure && !wasSecure)) return undefined
    if (within(key, DATA_USE)) return 'data'
    if (key === 'base.sha256') return 'settings'
    if (!isEnrolled) return undefined
    return within(key, WEEKLY) && !(key === 'batch' && share < LEAST_SHARE) ? undefined : 'settings'
  }
  const byKind = Map.groupBy(changesOf(accepted.specification, asked.specification), kindOf)
  const add = (kind: Objection['kind'], change: Change): unknown =>
    byKind.set(kind, [change, ...(byKind.get(kind) ?? []).filter(({ key }) => key !== change.key)])
  if (wasSecure && !isSecure) add('protection', UNMASKED.changes[0]!)
  if (accepted.key && asked.key === null) add('protection', { key: 'access', from: 'private', to: 'public' })
  for (const each of addedExposure(accepted, asked))
    add(
      'exposure',
      each === 'public'
        ? { key: 'access', from: undefined, to: each }
        : { key: `${each}s`, from: undefined, to: divisionOf(asked.specification)?.count },
    )
  const isSameId = runId(accepted.specification) === runId(asked.specification)
  if (isSameId && accepted.key && asked.key && accepted.key !== asked.key)
    add('restart', { key: 'key', from: accepted.key.slice(0, 8), to: asked.key.slice(0, 8) })
  return [...byKind].flatMap(([kind, changes]) => (kind ? { kind, changes } : []))
}

export const objectionText = ({ kind, changes }: Objection): string => `${OBJECTIONS[kind]} (${listChanges(changes)})`

/**
 * Returns what a site has accepted, and what it last refused.
 * @param offeredKey the key of the run that the site is about to join
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function readTerms(
  root: string,
  offeredKey: Terms['key'] = null,
): Promise<{ accepted?: Terms; refused?: Terms }> {
  const stored = await readStored('terms', fileOf(root), contents)
  const parsed = ({ specification, key, exposure }: z.output<typeof offer>): Terms => ({
    specification: parseCanonical(specification, `the settings in ${fileOf(root)}`),
    key,
    exposure,
  })
  const accepted: Terms | undefined = stored
    ? parsed(stored.accepted)
    : formerTerms(await readRound(root), offeredKey).accepted
  if (accepted) accepted.exposure ??= (await hasBroughtData(root, accepted.specification)) ? exposureOf(accepted) : []
  return { accepted, refused: stored?.refused && parsed(stored.refused) }
}

function writeTerms(root: string, accepted: Terms, refused?: Terms): Promise<void> {
  const stored = ({ specification, key, exposure = [] }: Terms): z.output<typeof offer> => ({
    specification: canonicalSpecification(specification),
    key,
    exposure: [...exposure],
  })
  return writeStored('terms', fileOf(root), { accepted: stored(accepted), refused: refused && stored(refused) })
}

export interface TermsInit {
  isEnrolled: boolean
  /** Whether the site brings data that others lack. @default false */
  hasOwnData?: boolean | undefined
  /** Whether its operator agrees that the run exposes that data. @default false */
  acceptExposure?: boolean | undefined
  /** Whether the site has a model of its own. Without one, a run that was begun anew can be confused with nothing. */
  isTrained: boolean
}

interface Review {
  accepted: Terms
  asked: Terms
  objections: Objection[]
  /** How the run would newly expose the site's data, if nothing else stands in its way. That is only a question. */
  ways: Way[]
  /** Notes the offered terms, so that `murmur accept` can agree to them. */
  refuse(): Promise<void>
}

/**
 * Compares offered terms with the accepted ones. A run that exposes the site's data needs consent even if it is the first.
 * @throws MurmurError see `readTerms`
 */
export async function reviewTerms(root: string, offered: Terms, init: TermsInit): Promise<Review> {
  const { isEnrolled, isTrained, hasOwnData, acceptExposure } = init
  const { accepted = offered } = await readTerms(root, offered.key)
  const exposure = new Set([...(accepted.exposure ?? []), ...(hasOwnData ? exposureOf(offered) : [])])
  const asked = { ...offered, exposure: [...exposure] }
  const objections = objectionsTo(accepted, asked, isEnrolled).filter(
    ({ kind }) => !(kind === 'restart' && !isTrained) && !(kind === 'exposure' && acceptExposure),
  )
  const isQuestion = objections.length > 0 && objections.every(({ kind }) => kind === 'exposure')
  const ways = isQuestion ? addedExposure(accepted, asked) : []
  return { accepted, asked, objections, ways, refuse: () => writeTerms(root, accepted, asked) }
}

/**
 * Stores the first settings that a site joins with, and refuses later ones to which it objects.
 * @throws MurmurError `TERMS_REFUSED`, whose `details.objections` say why; see `readTerms`
 */
export async function requireTerms(root: string, offered: Terms, init: TermsInit): Promise<void> {
  const { accepted, asked, objections, refuse } = await reviewTerms(root, offered, init)
  if (objections.length === 0) {
    // The larger batch stays stored: the bound refers to what the operator saw, so it cannot be moved week by week.
    const { batch } = init.isEnrolled ? accepted.specification : asked.specification
    const specification = batch > asked.specification.batch ? { ...asked.specification, batch } : asked.specification
    return await writeTerms(root, { ...asked, specification })
  }
  await refuse()
  const remedy = objections.some(({ kind }) => kind === 'restart')
    ? `To train anew, use another --directory; to go on with this site's model, run \`murmur accept ${root}\``
    : `If this site's operator agrees, run \`murmur accept ${root}\``
  throw new MurmurError({
    code: 'TERMS_REFUSED',
    message: `This site has not agreed to ${objections.map(objectionText).join(', nor to ')}. No update was sent. ${remedy}`,
    details: { path: root, objections },
  })
}

/**
 * Agrees to the settings that the site last refused.
 * @returns how they differ from those accepted before
 * @throws MurmurError `USAGE` if there are none
 */
export async function acceptTerms(root: string): Promise<Objection[]> {
  const { accepted, refused } = await readTerms(root)
  if (!accepted || !refused) throw usage(`${root} has refused no settings, so there is nothing to accept`)
  await writeTerms(root, refused)
  return objectionsTo(accepted, refused, true)
}
