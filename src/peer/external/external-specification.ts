import { sha256Of } from '../../core/bytes/sha256.ts'
import { MurmurError } from '../../core/errors.ts'
import { elements } from '../../pretrained/huggingface/safetensors.ts'
import { type Override, rankOf, writtenSettings } from '../../run/specification/overrides.ts'
import { parseSpecification } from '../../run/specification/parse.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { ExternalModel } from './external-trainer.ts'
import { averagedTensors, encodeTensorList } from './tensor-list.ts'

/** The sections of run.yaml that apply to a user's own loop. The others describe the built-in training loop. */
const SECTIONS = [
  'name',
  'time',
  'round',
  'sites',
  'averaging',
  'shards',
  'heartbeat',
  'checkpoint',
  'evaluation',
  'limits',
]

/** The steps between two checkpoints. More than the built-in default, because GPUs step faster. */
const PERIOD = 1000

/**
 * Returns the specification of a new run that a user's own training loop starts.
 * @param settings values by keys of run.yaml, such as `{'averaging.algorithm': 'diloco'}`
 * @throws MurmurError `SPECIFICATION_INVALID`, `MODEL_INVALID`
 */
export function externalSpecification(
  model: ExternalModel,
  settings: Readonly<Record<string, unknown>> = {},
): RunSpecification {
  const parameters = averagedTensors(model).reduce((sum, { shape }) => sum + elements(shape), 0)
  const defaults = {
    model: { kind: 'external', sha256: sha256Of(encodeTensorList(model)), parameters },
    data: { partitions: 1 },
    checkpoint: { every: PERIOD },
  }
  // Keys that choose a variant, such as the algorithm, go first. A key that the chosen variant lacks is then refused,
  // wherever it stands in the dictionary.
  const entries = Object.entries(settings).toSorted(([a], [b]) => rankOf(a) - rankOf(b))
  const overrides = entries.map(overrideOf)
  const run = parseSpecification(JSON.stringify(defaults), { overrides })
  // The defaults above are not part of the user's request.
  return { ...run, choices: { ...run.choices!, written: writtenSettings(run.choices!.written, {}, overrides) } }
}

function overrideOf([key, value]: [string, unknown]): Override {
  if (SECTIONS.includes(key.split('.')[0]!)) return { key, value: JSON.stringify(value), from: `Setting ${key}` }
  const message = `Expected settings under ${SECTIONS.join(', ')}, got ${key}: your own loop decides the rest`
  throw new MurmurError({ code: 'SPECIFICATION_INVALID', message, details: { key } })
}
