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
import { confirmSharing, readSharing, recordSharing } from '../../run/checkpoint/sharing.ts'
import { migrateMaskedRuns } from '../../run/migrations/masked-run.ts'
import { confirmRedaction } from '../../run/own-data/confirm-redaction.ts'
import { readRedaction } from '../../run/own-data/data-record.ts'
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
  // An enrolled site hands its finished models to the others.
  confirmSharing(paths.root, await readSharing(paths.root), { ...init, sharedWith: 'invited' })
  // A service that restarts must stay up, so that it can report a round's question to the organizer.
  if (!(await readEnrolment(paths))) await confirmFiles(paths, init, context.signal)
  const enrolment = await openEnrolment(paths, invitation, resources)
  if ((await readSharing(paths.root)) === 'nobody') await recordSharing(paths.root, 'invited')
  await save()
  await noteStoredOptions(context, paths, chosen)
  return { ...init, paths, enrolment }
}

/** Asks about personal details while the operator is there, if the files can be read without the run's settings. */
async function confirmFiles(
  { root }: RunPaths,
  { data, validation, reading }: Pick<JoinInit, 'data' | 'validation' | 'reading'>,
  signal: AbortSignal,
): Promise<void> {
  const own = { trainLabels: true, ...reading, redaction: reading?.redaction ?? (await readRedaction(root)) }
  await confirmRedaction(undefined, { data, validation, reading: own }, signal).catch((error: unknown) => {
    // An inbox may still be empty, or hold images or the run's own columns. Each round looks again.
    if (!isErrorCode(error, 'CORPUS_MISSING') && !isErrorCode(error, 'DATA_INVALID')) throw error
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
