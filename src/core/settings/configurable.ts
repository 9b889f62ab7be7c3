import * as z from 'zod'
import { MurmurError } from '../errors.ts'
import { problemsIn } from './problems.ts'
import { keyDocumentation } from './setting.ts'

/** A function whose settings are declared once: the schema is their type, their defaults, their checks and their documentation. */
export interface Configurable<Settings extends z.ZodType, Result, Given = z.input<Settings>> {
  /** @throws MurmurError `SPECIFICATION_INVALID` */
  (settings?: Given): Result
  readonly settings: Settings
}

/**
 * Attaches a schema of settings to a function. Each setting of run.yaml is declared in this way in the file of the
 * algorithm or model that uses it, so adding one touches one file.
 *
 * The cost is that reading a specification loads all models and TensorFlow.js, even in `murmur inspect`: 410 ms of
 * processor time instead of 175 (medians of 14 alternating starts on two busy cores). Loading TensorFlow.js lazily
 * would split every model in two and save only 75 ms. `murmur --help` loads none of this.
 * @param create receives every setting, checked and with its default filled in
 */
export function configurable<Settings extends z.ZodType, Result>(
  settings: Settings,
  create: (settings: z.output<Settings>) => Result,
): Configurable<Settings, Result> {
  return Object.assign((given?: z.input<Settings>) => create(complete(settings, given)), { settings })
}

/** Alternatives by their names. Each documents itself: `settings.register(keyDocumentation, ...)`. */
type Alternatives = Readonly<Record<string, { (settings?: never): unknown; readonly settings: z.ZodObject }>>

/** Maps the type of settings without keys to `unknown`, because zod types them as an object with every key. */
type Own<T> = string extends keyof T ? unknown : T

type Given<T> = T extends (settings?: infer Settings) => unknown ? Settings : never

type Flat<T> = { [K in keyof T]: T[K] }

type Chosen<Key extends string, All extends Alternatives> = {
  [Name in keyof All]: Flat<{ [K in Key]: Name } & Own<z.output<All[Name]['settings']>>>
}[keyof All]

type Choice<Key extends string, All extends Alternatives, Default extends keyof All> = {
  [Name in keyof All]: Flat<
    (Name extends Default ? { [K in Key]?: Name } : { [K in Key]: Name }) & Own<Given<All[Name]>>
  >
}[keyof All]

/**
 * One of several functions, chosen by name: the settings are the name under `key`, and beside it those of the function that has it,
 * as in `{algorithm: diloco, every: 50}`.
 */
export function oneOf<Key extends string, All extends Alternatives, Default extends keyof All & string>(
  key: Key,
  alternatives: All,
  standard: Default,
): Configurable<
  z.ZodType<Chosen<Key, All>, Choice<Key, All, Default>>,
  ReturnType<All[keyof All]>,
  Choice<Key, All, Default>
> {
  const variants = Object.entries(alternatives).map(([name, { settings }]) => {
    const chooser = z.literal(name)
    const documented = (name === standard ? chooser.default(name) : chooser).register(
      keyDocumentation,
      keyDocumentation.get(settings) ?? { description: '' },
    )
    const checks = (settings.def.checks ?? []) as z.core.$ZodCheck<object>[]
    return z.strictObject({ [key]: documented, ...settings.shape }).check(...checks)
  })
  const settings = z.discriminatedUnion(key, variants as never)
  const create = ({ [key]: name = standard, ...rest }: Readonly<Record<string, unknown>> = {}) => {
    if (typeof name === 'string' && Object.hasOwn(alternatives, name)) return alternatives[name]!(rest as never)
    return complete(settings, { [key]: name }) // says which names there are
  }
  // The compiler cannot follow a schema that is composed in a loop.
  return Object.assign(create, { settings }) as never
}

function complete<Settings extends z.ZodType>(settings: Settings, given: unknown = {}): z.output<Settings> {
  const result = settings.safeParse(given)
  if (result.success) return result.data
  const { message, path, value, expected } = problemsIn(settings, given, result.error)[0]!
  throw new MurmurError({
    code: 'SPECIFICATION_INVALID',
    message,
    details: { key: path.join('.'), value, expected },
  })
}
