import { existsSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MurmurError, usage } from '../../core/errors.ts'
import { previewRun } from '../../peer/launch.ts'
import { readAnnouncement } from '../../peer/rounds/announcement.ts'
import { enrolmentOf, isStanding } from '../../peer/rounds/enrolment.ts'
import { visitSites } from '../../peer/rounds/organize.ts'
import { keyText, objectionsTo, objectionText, readTerms } from '../../peer/rounds/terms.ts'
import type { Invitation } from '../../run/access/invitation.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { parseCanonical } from '../../run/specification/canonical.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

export interface InvitationPreview {
  run: string
  /** Whether the invitation is for all rounds. */
  standing: boolean
  secure: boolean
  travels: string[]
  objections: string[]
  specification: RunSpecification
}

/**
 * Finds out what joining would mean, without joining or reading any data.
 * @param directory the site's run directory. The terms that it accepted are compared with the run's, and its identity
 * opens an invitation that is for this site alone.
 */
export async function previewInvitation(
  invitation: Invitation,
  directory: string | undefined,
  signal: AbortSignal,
): Promise<InvitationPreview> {
  const isPersonal = invitation.ticket !== undefined && !invitation.ticket.secret
  const identity = isPersonal && directory !== undefined ? runPaths(directory).identity : undefined
  if (isPersonal && !(identity && existsSync(identity)))
    throw usage('This invitation is for one peer: pass the --directory whose `murmur identity` you sent')
  const network = { listen: [], announce: [], bootstrap: [], mdns: false, relay: true }
  const standing = isStanding(invitation)
  const specification = standing
    ? await announcedRun(invitation, identity, signal)
    : await previewRun(invitation, { network, identity }, signal)
  const { accepted } = directory === undefined ? {} : await readTerms(directory)
  const asked = { specification, key: keyText(invitation.ticket?.runKey) }
  const objections = accepted ? objectionsTo(accepted, asked, standing).map(objectionText) : []
  const secure = Boolean(runFeatures(specification).secure)
  const travels = whatTravels(specification)
  return { run: runId(specification), standing, secure, travels, objections, specification }
}

/** Lists what other members would receive from this site. docs/reference/security.md has every field. */
function whatTravels(specification: RunSpecification): string[] {
  const { secure, gradientAveraging, stages, slices, experts, mixture } = runFeatures(specification)
  const what = gradientAveraging ? 'gradients' : 'parameters and optimizer moments'
  return [
    secure ? 'sums of masked gradients of at least four sites' : `this site's own ${what}, unmasked`,
    ...(stages || slices || mixture ? ["activations and target tokens of this site's examples"] : []),
    ...(experts ? ['the expert that this site trains'] : []),
    'its losses and metrics, unless it passes --no-share-metrics',
    'its name, addresses, speed and number of examples',
  ]
}

async function announcedRun(
  invitation: Invitation,
  identityPath: string | undefined,
  signal: AbortSignal,
): Promise<RunSpecification> {
  await using resources = new AsyncDisposableStack()
  const paths = runPaths(await mkdtemp(join(tmpdir(), 'murmur-')))
  resources.defer(() => rm(paths.root, { recursive: true, force: true }))
  const announcer = await visitSites({ paths, enrolment: enrolmentOf(invitation), identityPath }, resources, signal)
  if (announcer.removed) throw announcer.removed
  const { round, adopted } = (await readAnnouncement(paths)) ?? {}
  const text = (round ?? adopted)?.specification
  if (text !== undefined) return parseCanonical(text)
  const message = 'No site at the addresses of this invitation has an announced round: try again while one is under way'
  throw new MurmurError({ code: 'PEER_UNREACHABLE', message })
}
