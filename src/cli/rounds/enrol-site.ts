import { MurmurError } from '../../core/errors.ts'
import { tryLock } from '../../core/file-lock.ts'
import { makeDirectory, storageError } from '../../core/storage.ts'
import type { JoinInit } from '../../peer/launch.ts'
import { bindSite, type SiteInit } from '../../peer/rounds/bind-site.ts'
import { type Enrolment, enrol, isStanding, readEnrolment, stayLock } from '../../peer/rounds/enrolment.ts'
import { openLimits } from '../../peer/training/limits/open-limits.ts'
import type { Invitation } from '../../run/access/invitation.ts'
import { readRunKey } from '../../run/access/run-key.ts'
import { openPrivacy } from '../../run/checkpoint/privacy-file.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { migrateMaskedRuns } from '../../run/migrations/masked-run.ts'
import type { CommandContext } from '../command.ts'
import { readingOf, SITE_KEYS } from '../data/reading-option.ts'
import { type PeerOptions, peerInit } from '../peer-options.ts'
import type { SettingOptions } from '../setting-options.ts'
import type { StayOptions } from './round-options.ts'
import { chosenOptions, noteStoredOptions, requireScriptFlags } from './site-flags.ts'

export type EnrolOptions = PeerOptions & StayOptions & Pick<SettingOptions, 'set' | 'secure'>

type Site = SiteInit &
  Pick<JoinInit, 'network' | 'data' | 'validation' | 'model'> & { paths: RunPaths; enrolment: Enrolment }

/**
 * Enrols a directory for all rounds, for `join --stay`, and stores its options. Whatever can be checked is checked at
 * once, while the operator is there.
 * @throws MurmurError `USAGE`, `RUN_MISMATCH`, `STORAGE_FAILED`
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
  const enrolment = await openEnrolment(paths, invitation, resources)
  await save()
  await noteStoredOptions(context, paths, chosen)
  return { ...init, paths, enrolment }
}

async function openEnrolment(
  paths: RunPaths,
  invitation: Invitation | undefined,
  resources: AsyncDisposableStack,
): Promise<Enrolment> {
  const usage = (message: string): MurmurError => new MurmurError({ code: 'USAGE', message })
  if (invitation && !isStanding(invitation))
    throw usage('This invitation is for one run: for --stay, ask its organizer for one from `murmur invite --stay`')
  if (!invitation && !(await readEnrolment(paths)) && !(await readRunKey(paths)))
    throw usage(
      `${paths.root} is not enrolled: pass the invitation from \`murmur invite --stay\`, or another --directory`,
    )
  await makeDirectory(paths.root).catch((error: unknown) => {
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
