import { isDeepStrictEqual } from 'node:util'
import { checkPrivacy } from '../../compute/privacy/privacy-settings.ts'
import { MurmurError } from '../../core/errors.ts'
import { AdmissionGate } from '../../network/admission.ts'
import { relaysOf } from '../../network/reach.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { formerOptions } from '../../run/migrations/site-options.ts'
import { type SiteData, withRemembered } from '../../run/own-data/site-data.ts'
import { openGate } from '../connection/open-gate.ts'
import { readAnnouncement } from './announcement.ts'
import { isEnrolled, readEnrolment } from './enrolment.ts'
import { readSiteOptions, type SiteOptions, siteOptionsPath, writeSiteOptions } from './site-options.ts'

/** Those options of a process that the options stored in its directory can change. */
export interface SiteInit
  extends Pick<SiteOptions, 'secure' | 'shareMetrics' | 'moments' | 'privacy' | 'name' | 'region' | 'keepRounds'>,
    Pick<SiteData, 'reading'> {
  network?: { bootstrap: readonly string[] }
  admission?: AdmissionGate | undefined
  external?: object | undefined
  nextRound?: boolean | undefined
  /** Whether the process is `join --stay`. */
  enrols?: boolean
  /** The options that the operator gives with this command. They replace the stored ones. */
  chosen?: SiteOptions | undefined
}

/** The choices of which optimizer moments to share, the one that reveals least first. */
const MOMENTS = ['none', 'second', 'both'] as const

/**
 * Applies the options that a directory holds to a process that opens it. A process may protect the site more than they
 * do, but never less.
 * @returns the resulting options, and `save`, which stores the chosen ones; call it once they have proved usable
 * @throws MurmurError `USAGE` if a user's loop cannot honour them; see `readSiteOptions`
 */
export async function bindSite<Init extends SiteInit>(
  paths: RunPaths,
  init: Init,
  resources: AsyncDisposableStack,
): Promise<{ init: Init & SiteInit; save(): Promise<void> }> {
  const stored = await readSiteOptions(paths)
  const options = await optionsNow(paths, stored, init)
  const { listen, announce, bootstrap, mdns, relay, allow, deny, redaction, ...plain } = options
  if (init.external && (plain.privacy || redaction?.replace)) {
    const message = `${siteOptionsPath(paths)} asks for ${plain.privacy ? 'privacy' : 'redaction'}, which needs the built-in trainer. If your script protects its data itself, delete that key`
    throw new MurmurError({ code: 'USAGE', message })
  }
  const relays = (await readEnrolment(paths))?.addresses.flatMap(relaysOf) ?? []
  const { signal } = resources.adopt(new AbortController(), watching => watching.abort())
  const gate = await openGate({ allow, deny }, signal)
  const own = init.reading?.redaction
  const bound = defined({
    ...plain,
    secure: init.secure || plain.secure,
    shareMetrics: init.shareMetrics === false ? false : plain.shareMetrics,
    moments: MOMENTS.find(each => each === init.moments || each === plain.moments),
    reading: redaction && {
      ...init.reading,
      redaction: redaction.replace ? merged(redaction, own) : (own ?? redaction),
    },
    admission: gate && new AdmissionGate(request => gate.admits(request) && init.admission?.admits(request) !== false),
    network: init.network && {
      ...init.network,
      ...defined({ listen, announce, mdns, relay }),
      bootstrap: [...new Set([...(bootstrap ?? []), ...init.network.bootstrap, ...relays])],
    },
  })
  const save = async (): Promise<void> => {
    if (init.chosen && !isDeepStrictEqual(options, stored ?? {})) await writeSiteOptions(paths, options)
  }
  return { init: { ...init, ...bound }, save }
}

async function optionsNow(paths: RunPaths, stored: SiteOptions | undefined, init: SiteInit): Promise<SiteOptions> {
  const chosen = defined({ ...init.chosen, privacy: init.chosen?.privacy && checkPrivacy(init.chosen.privacy) })
  const { name, shareMetrics, moments } = stored ?? {}
  // A site that joins by hand may be on another network each time, so few stored options apply. Its terms, privacy
  // ledger and data record preserve its other protections.
  if (!isEnrolled(paths) && !init.nextRound && !init.enrols)
    return { ...defined({ name, moments }), ...(shareMetrics === false && { shareMetrics }), ...chosen }
  const held = stored ?? (await impliedOptions(paths))
  // Stored protections override a script's keywords, which are code that the site's operator may not have written.
  const protections = init.external && !init.enrols && defined({ shareMetrics, moments })
  return { ...held, ...chosen, ...defined({ redaction: merged(chosen.redaction, held.redaction) }), ...protections }
}

/** Returns the options of a directory that has stored none. */
async function impliedOptions(paths: RunPaths): Promise<SiteOptions> {
  return formerOptions(await readEnrolment(paths), (await readAnnouncement(paths))?.round?.addresses.flatMap(relaysOf))
}

const merged = (given: SiteOptions['redaction'], earlier: SiteOptions['redaction']): SiteOptions['redaction'] =>
  withRemembered({ reading: { redaction: given } }, { reading: { redaction: earlier } }).reading?.redaction

const defined = <T extends object>(values: T): Partial<T> =>
  Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined)) as Partial<T>
