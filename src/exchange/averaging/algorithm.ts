import type * as z from 'zod'
import { type Configurable, configurable } from '../../core/settings/configurable.ts'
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
