import * as z from 'zod'
import { keyDocumentation } from '../../core/settings/setting.ts'

/** The setting `secondMoment` of the gossip algorithms whose sites share Adam's moments. */
export const secondMoment = () =>
  z.enum(['pooled', 'local']).optional().register(keyDocumentation, {
    description:
      "Whether Adam scales its steps as for the pooled batch of all sites, or as for one site's. A new run of sites with their own data gets `pooled` (docs/reference/sites.md#the-pooled-second-moment); otherwise `local` if unset.",
  })
