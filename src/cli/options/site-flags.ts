import { MurmurError } from '../../core/errors.ts'
import { isEnrolled } from '../../peer/rounds/enrolment.ts'
import { isSiteOption, readSiteOptions, type SiteOptions, siteOptionsPath } from '../../peer/rounds/site-options.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { type RedactionOptions, redactionOf } from '../../tasks/options.ts'
import type { CommandContext } from '../terminal/context.ts'

/** Options that `join --stay` acts on itself, whatever trains its rounds. */
const OF_STAY = ['stay', 'run', 'directory', 'health', 'failOnInterrupt', 'json', 'quiet', 'migrate']

/** Whether an option is a protection that works only where murmur itself reads the data. */
const needsOwnTrainer = (key: string): boolean => key === 'privacy' || key.startsWith('redact')

/**
 * Returns those of the given options that a site stores in its directory, where they apply to later rounds too.
 * @param role who runs the command. A founder's `--secure` is not stored: it is a setting of the run, which later
 * rounds inherit and can drop.
 */
export async function chosenOptions(
  { given = [] }: Pick<CommandContext, 'given'>,
  options: SiteOptions & RedactionOptions,
  role: 'founder' | 'joiner',
): Promise<SiteOptions> {
  const keys = given.map(option => option.attributeName()).filter(isSiteOption)
  const stored = keys.filter(key => role === 'joiner' || key !== 'secure')
  return { ...Object.fromEntries(stored.map(key => [key, options[key]])), redaction: await redactionOf(options) }
}

/**
 * Refuses the options that cannot reach the script of `join --stay --run`, which gets only those stored in its
 * directory.
 * @throws MurmurError `USAGE`
 */
export function requireScriptFlags({ given = [] }: Pick<CommandContext, 'given'>): void {
  const lost = given.filter(option => {
    const key = option.attributeName()
    return needsOwnTrainer(key) || !(isSiteOption(key) || OF_STAY.includes(key))
  })
  if (lost.length === 0) return
  const message = `The script of --run cannot be given ${lost.map(({ long }) => long).join(', ')}: leave that out, and set it in the script`
  throw new MurmurError({ code: 'USAGE', message })
}

/** Names the stored options that a command does not repeat, so that none acts unseen. */
export async function noteStoredOptions(
  { output }: CommandContext,
  paths: RunPaths,
  chosen: SiteOptions,
): Promise<void> {
  const stored = Object.entries((isEnrolled(paths) && (await readSiteOptions(paths))) || {})
  const silent = stored.filter(([key]) => chosen[key as keyof SiteOptions] === undefined)
  const texts = silent.map(([key, value]) => `${key} ${JSON.stringify(value)}`)
  if (texts.length > 0) output.line(`Options from ${siteOptionsPath(paths)}: ${texts.join(', ')}`)
}
