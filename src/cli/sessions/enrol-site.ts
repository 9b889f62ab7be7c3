import type { DistinctDetail } from '../../compute/data/personal/distinct-details.ts'
import { isErrorCode, MurmurError, usage } from '../../core/errors.ts'
import { tryLock } from '../../core/files/file-lock.ts'
import { makeRunFolder } from '../../core/files/run-folder.ts'
import { storageError } from '../../core/files/storage.ts'
import type { JoinInit } from '../../peer/launch.ts'
import { bindSite, type SiteInit } from '../../peer/rounds/bind-site.ts'
import { type Enrolment, enrol, isStanding, readEnrolment, stayLock } from '../../peer/rounds/enrolment.ts'
import { openLimits } from '../../peer/training/limits/open-limits.ts'
import type { Invitation } from '../../run/access/invitation.ts'
import { readRunKey } from '../../run/access/run-key.ts'
import { openPrivacy } from '../../run/checkpoint/privacy-file.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { readSharing, recordSharing } from '../../run/checkpoint/sharing.ts'
import { migrateMaskedRuns } from '../../run/migrations/masked-run.ts'
import { confirmExposure } from '../../run/own-data/confirm-exposure.ts'
import { readConsent } from '../../run/own-data/consent-record.ts'
import { readRedaction } from '../../run/own-data/data-record.ts'
import { detailsInFiles, modelsIn } from '../../run/own-data/find-exposed.ts'
import { readingOf, SITE_KEYS } from '../../tasks/data/reading-option.ts'
import { type PeerOptions, peerInit } from '../options/peer-options.ts'
import type { StayOptions } from '../options/round-options.ts'
import type { SettingOptions } from '../options/setting-options.ts'
import { chosenOptions, noteStoredOptions, requireScriptFlags } from '../options/site-flags.ts'
import type { CommandContext } from '../terminal/context.ts'

export type EnrolOptions = PeerOptions & StayOptions & Pick<SettingOptions, 'set' | 'secure'>

type Site = SiteInit &
  Pick<JoinInit, 'network' | 'data' | 'validation' | 'model'> & { paths: RunPaths; enrolment: Enrolment }

/**
 * Enrols a directory for all rounds, for `join --stay`, and stores its options. Whatever can be checked is checked at
 * once, while the operator is there.
 * @throws MurmurError `ANSWER_NEEDED`, `USAGE`, `RUN_MISMATCH`, `STORAGE_FAILED`
 */
export async function enrolSite(
  context: CommandContext,
  options: EnrolOptions,
  { paths, invitation }: { paths: RunPaths; invitation: Invitation | undefined },
  resources: AsyncDisposableStack,
): Promise<Site> {
  if (options.run) requireScriptFlags(context)
  else await openLimits(options)
  await migrateMaskedRuns(paths.root, options)
  const chosen = await chosenOptions(context, options, 'joiner')
  const own = {
    reading: readingOf(SITE_KEYS, options.set),
    external: options.run ? {} : undefined,
  }
  await openPrivacy(paths, options.privacy)
  const { init, save } = await bindSite(
    paths,
    { ...peerInit(options, paths.root), ...own, chosen, enrols: true },
    resources,
  )
  // A service that restarts must stay up, so that it can report a round's question to the organizer. So it looks at its
  // files only for the first --no-redact, which must not wait for a round to learn what it covers.
  const keepsDetails = options.redact === false
  const looks = !(await readEnrolment(paths)) || (keepsDetails && !(await readConsent(paths.root)).isStored)
  const inFiles = looks ? await detailsNow(paths, init, context.signal) : undefined
  // An enrolled site hands its finished models to the others.
  const exposure = { audience: 'invited', inFiles: inFiles ?? [], models: await modelsIn(paths.root) } as const
  const remember = await confirmExposure(paths.root, exposure, { shareModel: init.shareModel, keepsDetails })
  const enrolment = await openEnrolment(paths, invitation, resources)
  if (inFiles) await remember()
  if ((await readSharing(paths.root)) === 'nobody') await recordSharing(paths.root, 'invited')
  await save()
  await noteStoredOptions(context, paths, chosen)
  return { ...init, paths, enrolment }
}

/** Returns the personal details in the site's files, or undefined if they cannot be read without the run's settings. */
async function detailsNow(
  { root }: RunPaths,
  { data, validation, reading }: Pick<JoinInit, 'data' | 'validation' | 'reading'>,
  signal: AbortSignal,
): Promise<DistinctDetail[] | undefined> {
  const own = { trainLabels: true, ...reading, redaction: reading?.redaction ?? (await readRedaction(root)) }
  return await detailsInFiles(undefined, { data, validation, reading: own }, signal).catch((error: unknown) => {
    // An inbox may still be empty, or hold images or the run's own columns. Each round looks again.
    if (isErrorCode(error, 'CORPUS_MISSING')) return []
    if (isErrorCode(error, 'DATA_INVALID')) return undefined
    throw error
  })
}

async function openEnrolment(
  paths: RunPaths,
  invitation: Invitation | undefined,
  resources: AsyncDisposableStack,
): Promise<Enrolment> {
  if (invitation && !isStanding(invitation))
    throw usage('This invitation is for one run: for --stay, ask its organizer for one from `murmur invite --stay`')
  if (!invitation && !(await readEnrolment(paths)) && !(await readRunKey(paths)))
    throw usage(
      `${paths.root} is not enrolled: pass the invitation from \`murmur invite --stay\`, or another --directory`,
    )
  await makeRunFolder(paths.root).catch((error: unknown) => {
    throw storageError('create the run directory', paths.root, error)
  })
  const lock = await tryLock(stayLock(paths))
  if (!lock) {
    const message = `Another \`murmur join --stay\` is running in ${paths.root}`
    throw new MurmurError({ code: 'STORAGE_FAILED', message, details: { path: paths.root } })
  }
  resources.defer(() => lock.release())
  await enrol(paths, invitation)
  return (await readEnrolment(paths))!
}
