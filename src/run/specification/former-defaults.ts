import { CHOOSERS, isMapping } from '../../core/settings/merge.ts'

/** What an earlier release did where a specification left a key out. */
export interface FormerDefault {
  /** The dotted key, such as `averaging.aggregation`. */
  key: string
  value: unknown
  /** The kinds, algorithms or policies of the key's section that it applies to. @default all */
  of?: readonly string[]
}

/**
 * Keys with a default that some stored specifications lack, each with the value that behaves as murmur did without the key.
 * Entries never change. An optional key needs none, and also leaves the ids of users' own files as they are: prefer that.
 */
export const ADDED_KEYS: readonly FormerDefault[] = [
  {
    key: 'averaging.aggregation',
    value: 'mean',
    of: [
      ...['pairwise', 'push-sum', 'fragments', 'sparta', 'easgd'],
      ...['all-reduce', 'local-sgd', 'diloco', 'noloco', 'moshpit', 'd-psgd', 'choco'],
    ],
  },
  { key: 'averaging.secure', value: false, of: ['local-sgd', 'moshpit'] },
]

/** How release 46fdce2 completed a user's file, where today's defaults differ. A kind precedes the keys that depend on it. */
export const FIRST_DEFAULTS: readonly FormerDefault[] = [
  { key: 'data.kind', value: 'text' },
  { key: 'data.paths', value: [], of: ['text'] },
  { key: 'optimizer.kind', value: 'adamw' },
  { key: 'optimizer.learningRate', value: 0.001, of: ['adamw'] },
  { key: 'schedule.kind', value: 'cosine' },
  { key: 'schedule.warmup', value: 50, of: ['cosine'] },
  { key: 'shards', value: 4 },
  { key: 'averaging.algorithm', value: 'pairwise' },
  { key: 'averaging.every', value: 20, of: ['pairwise', 'push-sum'] },
]

/** Fills in the keys that are absent, and says which those were. Pure. */
export function withDefaults(
  given: unknown,
  defaults: readonly FormerDefault[],
): { value: unknown; filled: FormerDefault[] } {
  const filled: FormerDefault[] = []
  let value = given
  for (const each of defaults) {
    const next = fill(value, each.key.split('.'), each)
    if (next !== value) filled.push(each)
    value = next
  }
  return { value, filled }
}

/** Undoes `withDefaults`. A key that has since been given another value stays. Pure. */
export function withoutDefaults(given: unknown, filled: readonly FormerDefault[]): unknown {
  return filled.reduce((value, each) => omit(value, each.key.split('.'), each), given)
}

/** Fills in one key, and returns `given` itself if there is nothing to fill in. */
function fill(given: unknown, [name = '', ...rest]: readonly string[], former: FormerDefault): unknown {
  const section = given === undefined ? {} : given
  if (!isMapping(section)) return given
  if (rest.length === 0) {
    return section[name] === undefined && applies(former, section) ? { ...section, [name]: former.value } : given
  }
  const inner = fill(section[name], rest, former)
  return inner === section[name] ? given : { ...section, [name]: inner }
}

function omit(section: unknown, [name = '', ...rest]: readonly string[], former: FormerDefault): unknown {
  if (!isMapping(section)) return section
  const { [name]: value, ...others } = section
  if (rest.length > 0) return { ...others, [name]: omit(value, rest, former) }
  return applies(former, section) && JSON.stringify(value) === JSON.stringify(former.value) ? others : section
}

function applies({ of }: FormerDefault, section: Readonly<Record<string, unknown>>): boolean {
  return of?.some(variant => CHOOSERS.some(key => section[key] === variant)) ?? true
}
