import * as z from 'zod'
import { type Configurable, configurable } from '../../core/settings/configurable.ts'
import { keyDocumentation } from '../../core/settings/setting.ts'
import type { AveragerFactory } from '../averager.ts'
import type { NamedCodec } from '../compression/codecs.ts'
import { Topology } from '../topology/topology.ts'

/** The settings that run.yaml can only name, but for which a program may pass its own implementation. */
interface OwnObjects {
  codec: NamedCodec
  topology: Topology
}

type WithOwnObjects<Settings> = {
  [Key in keyof Settings]: Settings[Key] | (Key extends keyof OwnObjects ? OwnObjects[Key] : never)
}

/**
 * Declares an averaging algorithm with its settings. It works like `configurable`, but a program may pass its own codec
 * or topology.
 */
export function algorithm<Settings extends z.ZodObject>(
  settings: Settings,
  create: (settings: WithOwnObjects<z.output<Settings>>) => AveragerFactory,
): Configurable<Settings, AveragerFactory, WithOwnObjects<z.input<Settings>>> {
  const complete = configurable(settings, all => all)
  const isOwn = ([key, value]: [string, unknown]) => key in settings.shape && isOwnObject(value)
  const factory = (given: WithOwnObjects<z.input<Settings>> = {} as never) => {
    const entries = Object.entries(given)
    const named = Object.fromEntries(entries.filter(entry => !isOwn(entry)))
    const own = Object.fromEntries(entries.filter(isOwn))
    return create({ ...complete(named as z.input<Settings>), ...own } as WithOwnObjects<z.output<Settings>>)
  }
  return Object.assign(factory, { settings })
}

function isOwnObject(value: unknown): boolean {
  return value instanceof Topology || (typeof value === 'object' && value !== null && 'encoding' in value)
}

/** The setting `secure` of an algorithm that has no masks, but beside which a file may say so. */
export const noMasks = (): z.ZodDefault<z.ZodBoolean> =>
  z
    .boolean()
    .refine(isSecure => !isSecure, 'false with this algorithm (for masks, write `algorithm: all-reduce`)')
    .default(false)
    .register(keyDocumentation, { description: 'Must be `false`: only `all-reduce` has secure aggregation.' })

/** The setting `secondMoment` of the gossip algorithms whose sites share Adam's moments. */
export const secondMoment = () =>
  z.enum(['pooled', 'local']).optional().register(keyDocumentation, {
    description:
      "Whether Adam scales its steps as for the pooled batch of all sites, or as for one site's. A new run of sites with their own data gets `pooled` (docs/reference/sites.md#the-pooled-second-moment); otherwise `local` if unset.",
  })
