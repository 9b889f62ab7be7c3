import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { Refusal, RefusedPartners } from '../../exchange/aggregation/refused-partners.ts'
import type { PeerId } from '../../network/transport.ts'
import { namesText } from '../../run/records/result-text.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/** The updates that a setting of the run has refused. */
export interface Refusals {
  /** The sites most of whose updates this one has refused. */
  sites: PeerId[]
  /** What to do about the setting that has refused most updates, from or to this site. */
  cure: string | undefined
}

interface Setting {
  text: string
  cure: string
}

function settingBehind(refusal: Refusal, { averaging }: Pick<RunSpecification, 'averaging'>): Setting | undefined {
  if (refusal === 'too-far') {
    const text = 'averaging.aggregation=clipping'
    const cure = `compare the sites' data and settings, since ${text} refused their updates`
    return 'aggregation' in averaging && averaging.aggregation === 'clipping' ? { text, cure } : undefined
  }
  if (!('staleness' in averaging)) return undefined
  const { staleness } = averaging
  const bound = staleness.policy === 'bounded' ? `, bound: ${staleness.bound}` : ''
  const text = `averaging.staleness={policy: ${staleness.policy}${bound}}`
  const isRefusing = staleness.policy === 'bounded' || staleness.policy === 'drop'
  return isRefusing ? { text, cure: `relax or remove ${text}, which refused their updates` } : undefined
}

/** Finds the sites whose updates were mostly refused, and warns of them. Call it once, when averaging is over. */
export function concludeRefusals(
  refused: RefusedPartners,
  specification: Pick<RunSpecification, 'averaging'>,
  { telemetry, nameOf }: { telemetry: Telemetry; nameOf(peer: PeerId): string },
): Refusals {
  const setting = refused.usual && settingBehind(refused.usual, specification)
  if (!setting) return { sites: [], cure: undefined }
  const mostly = refused.mostly()
  const named = mostly.map(({ peer, refusals, tried }) => ({ name: `${nameOf(peer)} (${refusals} of ${tried})` }))
  if (named.length > 0)
    warn(telemetry, 'updates-refused', `${setting.text} refused most updates of ${namesText(named)}`)
  return { sites: mostly.map(({ peer }) => peer), cure: setting.cure }
}
