// The settings of a stored run, in today's terms. Its text and id never change: see ../specification/run-id.ts.
import { ownPlaceholder } from '../../compute/data/paths/placeholders.ts'
import { isMapping } from '../../core/settings/merge.ts'
import { withMaskedAllReduce } from './masked-settings.ts'

type Settings = Readonly<Record<string, unknown>>

/** A pure function that keeps the meaning of settings whose format has at most the version `upTo`. */
interface Migration {
  upTo: number
  migrate(settings: Settings): Settings
}

const sectionOf = (settings: Settings, name: string): Settings => (isMapping(settings[name]) ? settings[name] : {})

/** Adds the keys that a section lacks. */
const filled = (settings: Settings, name: string, keys: Settings): Settings => ({
  ...settings,
  [name]: { ...keys, ...sectionOf(settings, name) },
})

const WITH_AGGREGATION = [
  ...['pairwise', 'push-sum', 'fragments', 'sparta', 'easgd'],
  ...['all-reduce', 'local-sgd', 'diloco', 'noloco', 'moshpit', 'd-psgd', 'choco'],
]

/** Release 0.1.0 always took the plain mean, without masks. */
function withPlainMean(settings: Settings): Settings {
  const algorithm = String(sectionOf(settings, 'averaging').algorithm)
  return filled(settings, 'averaging', {
    ...(WITH_AGGREGATION.includes(algorithm) && { aggregation: 'mean' }),
    ...(['local-sgd', 'moshpit'].includes(algorithm) && { secure: false }),
  })
}

/** A run without a length made 2,000 steps, unless it was a user's own loop. */
function withLength(settings: Settings): Settings {
  const hasLength = ['steps', 'tokens', 'epochs', 'time'].some(key => settings[key] !== undefined)
  return hasLength || sectionOf(settings, 'model').kind === 'external' ? settings : { ...settings, steps: 2000 }
}

/** Up to release 0.7.0, the format and the staleness of activations followed from the model. */
function withStageSettings(settings: Settings): Settings {
  if (settings.stages === undefined) return settings
  return { activations: settings.base ? 'float16' : 'int8', staleness: settings.base ? 0 : 1, ...settings }
}

/** Up to release 0.8.0, `fragments` with a fixed period published slices of its shards. */
function withSlices(settings: Settings): Settings {
  const { algorithm, every } = sectionOf(settings, 'averaging')
  return algorithm === 'fragments' && every !== 'auto' ? filled(settings, 'averaging', { sliced: true }) : settings
}

/** Up to release 0.9.0, a mixture had shared units and feedback only where it said so, and stored no default `copyShare`. */
function withPlainMixture(settings: Settings): Settings {
  const { route, copyEvery, feedback } = sectionOf(settings, 'model')
  const ofCopies = copyEvery !== 0 && { copyShare: feedback ? 1 : 0.75 }
  return route === 'token' ? filled(settings, 'model', { shared: 0, feedback: false, ...ofCopies }) : settings
}

/**
 * Up to release 0.9.0, `data.reader` chose older rules for reading files, and empty `data.paths` meant the documents of
 * murmur's dependencies. Both are gone, so each site names its files, and is asked if they may give other text.
 */
function withTodaysData(settings: Settings): Settings {
  if (!isMapping(settings.data)) return settings
  const { reader: _, ...data } = settings.data
  const isEmpty = Array.isArray(data.paths) && data.paths.length === 0
  return { ...settings, data: isEmpty ? { ...data, paths: [ownPlaceholder('documents')] } : data }
}

/** Up to release 0.10.0, a run stored the default steps between validations as if its user had set them. */
function withDefaultValidations(settings: Settings): Settings {
  const { every, ...evaluation } = sectionOf(settings, 'evaluation')
  return every === (sectionOf(settings, 'model').kind === 'external' ? 1000 : 100)
    ? { ...settings, evaluation }
    : settings
}

/** Up to release 0.9.0, a run had the lowest version that its keys needed, so its version does not tell its age. */
const MIGRATIONS: readonly Migration[] = [
  { upTo: 8, migrate: withPlainMean },
  { upTo: 8, migrate: withLength },
  { upTo: 8, migrate: withStageSettings },
  { upTo: 8, migrate: withSlices },
  { upTo: 8, migrate: withMaskedAllReduce },
  { upTo: 8, migrate: withPlainMixture },
  { upTo: 8, migrate: withTodaysData },
  { upTo: 9, migrate: withDefaultValidations },
]

/** Returns the settings of a stored specification, without its `version`, as today's schema expects them. */
export function migrateSettings({ version = 1, ...settings }: Settings): Settings {
  return MIGRATIONS.filter(({ upTo }) => Number(version) <= upTo).reduce((all, { migrate }) => migrate(all), settings)
}
