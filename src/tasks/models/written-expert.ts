import { MurmurError } from '../../core/errors.ts'
import type { MayHoldExpert } from '../../pretrained/model-marks.ts'
import type { Reporter } from '../context.ts'

/**
 * Tells the user, also under --quiet, that a command's files will hold a site's expert.
 * @returns the field that says so in the command's JSON result
 * @throws MurmurError `USAGE` under --no-expert, if the expert is merged into the source
 */
export function announceExpert(
  output: Pick<Reporter, 'notice'>,
  { siteExpert, path }: MayHoldExpert & { path: string },
  options: { expert?: string | false | undefined },
): MayHoldExpert {
  if (!siteExpert) return {}
  if (options.expert === false) {
    const message = `--no-expert cannot take the site's expert out of ${path}, whose weights include it: start from the run directory that trained the expert`
    throw new MurmurError({ code: 'USAGE', message, details: { path } })
  }
  output.notice("The result holds this site's expert: for a model that others may get, use its run with --no-expert")
  return { siteExpert }
}
