import { type Telemetry, warn } from '../../../core/events/telemetry.ts'
import { namesText } from '../../../run/records/result-text.ts'
import type { Fingerprint } from '../../member/vitals.ts'
import type { Roster, Site } from '../roster.ts'

/** The tolerance between fingerprints of tensors with the same number formats. Devices sum in different orders. */
const EXACT = 1e-4

interface FrozenComponents {
  telemetry: Telemetry
  roster: Roster
  own(): Fingerprint | undefined
}

/**
 * Warns when sites' own training loops differ in the tensors that are not averaged: frozen weights, constants and
 * unsaved tensors. A joiner is refused for what is known to differ at that time. A model's hash covers only what is
 * averaged, so sites compare fingerprints of the rest, which training may have made or changed.
 */
export class FrozenTensors {
  readonly #c: FrozenComponents
  #hasWarned = false

  constructor(components: FrozenComponents) {
    this.#c = components
  }

  get remedy(): string | undefined {
    const { roster } = this.#c
    const differing = roster.sites.filter(site => !site.gone && !this.agreesWith(site))
    if (differing.length === 0) return undefined
    const names = namesText(differing.map(({ peer }) => roster.named(peer)))
    return `Tensors that are not averaged differ from those at ${names}, so the sites hold different models. Load the same frozen weights everywhere, and name those that change in roles= or local=`
  }

  /**
   * Whether a site's frozen tensors match this site's. It is also true where nothing can be compared, as with a base
   * that only one of the two has quantized.
   */
  agreesWith({ report }: Site): boolean {
    const own = this.#c.own()
    const other = report?.vitals?.fingerprint
    if (own?.values.length === 0 || other?.values.length === 0) return false
    if (!own || own.of !== other?.of) return true
    const tolerance = EXACT + (own.types === other.types ? 0 : own.rounding + other.rounding)
    return own.values.every((value, i) => Math.abs(value - other.values[i]!) <= tolerance)
  }

  onReport(site: Site): void {
    if (this.#hasWarned || site.gone || this.agreesWith(site)) return
    this.#hasWarned = true
    warn(this.#c.telemetry, 'tensors-differ', this.remedy)
  }
}
