import { basename, dirname, join } from 'node:path'
import { MurmurError, usage } from '../../core/errors.ts'
import { splitPaths, unsplitPath } from '../gguf/split-gguf.ts'
import { NAMED_TEMPLATES } from '../huggingface/folder-template.ts'
import { holdsPeft, PEFT_WEIGHTS, requirePeftWeights } from '../huggingface/peft-config.ts'
import { filesOf, INDEX } from '../huggingface/weight-files.ts'
import { invalidModel } from '../invalid-model.ts'
import { formatHubName, type HubName } from './hub-name.ts'

const WEIGHTS = 'model.safetensors'

/**
 * The files that are read of a transformers model besides its weights. Repositories often hold gigabytes in other
 * formats too.
 */
const SMALL_FILES = [
  'config.json',
  'generation_config.json',
  'tokenizer_config.json',
  'special_tokens_map.json',
  'added_tokens.json',
  'chat_template.jinja',
  'chat_template.json',
  'processor_config.json',
  'tokenizer.json',
  INDEX,
]

export const smallFiles = (paths: readonly string[]): string[] =>
  paths.filter(path => SMALL_FILES.includes(path) || (dirname(path) === NAMED_TEMPLATES && path.endsWith('.jinja')))

/** The most file names in a message. */
const MOST_SHOWN = 12

/**
 * The GGUF file that a name means, or the first of its parts; undefined if it means a transformers model.
 * @param paths the paths of the repository's files
 * @throws MurmurError `MODEL_MISSING` or `USAGE` that lists the choices; `CHECKPOINT_INVALID` if a part is missing
 */
export function chooseGguf(name: HubName, paths: readonly string[]): string | undefined {
  const { file } = name
  const all = [...new Set(paths.filter(isGgufModel).map(firstFile))]
  if (file === undefined && (all.length === 0 || hasSafetensors(paths))) return undefined
  const matching =
    file === undefined ? all : all.filter(path => path === firstFile(file) || hasQuantization(unsplitPath(path), file))
  const model = formatHubName({ ...name, file: undefined })
  const [first] = matching
  if (first === undefined) {
    const message = `The model ${model} has no GGUF file ${file}: it has ${listed(all) || 'none'}`
    throw new MurmurError({ code: 'MODEL_MISSING', message })
  }
  if (matching.length > 1)
    throw usage(`Expected one GGUF file of the model, as in ${model}:${first}; it has ${listed(matching)}`)
  const missing = splitPaths(first).find(part => !paths.includes(part))
  if (missing === undefined) return first
  throw invalidModel(model, `its part ${missing} is missing`)
}

/** @throws MurmurError `CHECKPOINT_INVALID` naming what a transformers model lacks */
export function requireFolderFiles(model: string, paths: readonly string[]): void {
  if (isPeft(paths)) {
    requirePeftWeights(model, file => paths.includes(file))
    return
  }
  if (!hasSafetensors(paths)) {
    const found = listed(paths) || 'no files'
    throw invalidModel(model, `expected ${WEIGHTS} or a GGUF file, found ${found}`)
  }
  const missing = ['config.json', 'tokenizer.json'].find(path => !paths.includes(path))
  if (missing) throw invalidModel(model, `it has no ${missing}`)
}

/**
 * Returns the files with a transformers model's weights.
 * @param folder the folder that holds the model's small files
 * @throws MurmurError `CHECKPOINT_INVALID` if one is not among `paths`
 */
export async function chooseWeights(model: string, folder: string, paths: readonly string[]): Promise<string[]> {
  if (paths.includes(WEIGHTS)) return [WEIGHTS]
  if (isPeft(paths)) return [PEFT_WEIGHTS]
  const shards = (await filesOf(join(folder, INDEX))).map(path => basename(path))
  const missing = shards.find(shard => !paths.includes(shard))
  if (missing !== undefined) throw invalidModel(model, `it lacks ${JSON.stringify(missing)}, which ${INDEX} names`)
  return shards
}

/** Whether a path is a GGUF model. Vision projectors and importance matrices are GGUF files too. */
const isGgufModel = (path: string): boolean =>
  path.endsWith('.gguf') && !/(^|[-._])mmproj[-._]|^imatrix[-._]/i.test(basename(path))

export const isPeft = (paths: readonly string[]): boolean => holdsPeft(file => paths.includes(file))

const firstFile = (path: string): string => splitPaths(path)[0]!

const hasSafetensors = (paths: readonly string[]): boolean => paths.includes(WEIGHTS) || paths.includes(INDEX)

const hasQuantization = (path: string, quantization: string): boolean =>
  ['-', '.', '_'].some(before => path.toLowerCase().endsWith(`${before}${quantization.toLowerCase()}.gguf`))

function listed(paths: readonly string[]): string {
  const more = paths.length > MOST_SHOWN ? ` and ${paths.length - MOST_SHOWN} more` : ''
  return paths.slice(0, MOST_SHOWN).join(', ') + more
}
