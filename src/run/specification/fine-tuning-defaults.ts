import { isMapping, merged } from '../../core/settings/merge.ts'
import { LENGTHS, type Override, overridden } from './overrides.ts'
import { PRIVATE_RUN } from './private-defaults.ts'
import { withoutShorthands } from './schema.ts'

export interface FineTuningInit {
  /** The user's file, without overrides. */
  file: unknown
  overrides: readonly Override[]
  /** Of `--data`. */
  data?: readonly string[] | undefined
  isPrivate?: boolean | undefined
}

/**
 * The user's file on top of the defaults for fine-tuning, if it or an override names a base. `settleRun` fills in the context and the length,
 * which depend on the base and the data.
 */
export function withFineTuningDefaults(init: FineTuningInit): unknown {
  const { overrides, data } = init
  const file = withoutShorthands(init.file)
  if (!isMapping(file)) return init.file
  const isAsked = overrides.some(({ key }) => key === 'base' || key === 'base.file')
  if (!(isAsked || file.base) || hasReleasedDefaults(file, init)) return init.file
  const defaults = {
    model: { kind: 'adapter', context: 0 },
    // The run names the founder's files, so that a joiner without --data is told to bring some.
    data: { kind: 'text', partitions: 1, ...(data && { paths: data }) },
    batch: 4,
    ...(LENGTHS.every(key => file[key] === undefined) && { epochs: 'auto' }),
    checkpoint: { every: 50 },
  }
  const usual = merged(defaults, file)
  const { model } = overridden(usual, overrides) as { model: unknown }
  const isLora = isMapping(model) && model.virtualTokens === undefined
  if (!isLora || !(model.frozenA ?? init.isPrivate)) return usual
  return merged(merged(defaults, { ...PRIVATE_RUN, model: { frozenA: true } }), file)
}

/** Release 0.1.0 trained an explicit adapter for a GGUF file on plain text. Such a run keeps its defaults, and with them its id. */
function hasReleasedDefaults(file: Readonly<Record<string, unknown>>, { overrides, data }: FineTuningInit): boolean {
  const set = (key: string): Override | undefined =>
    overrides.findLast(each => each.key === key || each.key.startsWith(`${key}.`))
  if (set('base')?.from.startsWith('--base')) return false
  const base = set('base')?.value ?? (isMapping(file.base) && file.base.file)
  const hasAdapter = Boolean(file.model ?? set('adapter') ?? set('model.kind'))
  const paths = data ?? set('data.paths')?.value ?? (isMapping(file.data) && file.data.paths)
  return hasAdapter && /\.gguf\b/i.test(String(base)) && !/\.(jsonl?|[ct]sv|parquet)\b/i.test(String(paths))
}
