import { isDeepStrictEqual } from 'node:util'
import { dataKindOf, type ModelKind } from '../../compute/models/registry.ts'
import { chosenVariant, type Key, keyTree, type Variant } from '../../core/settings/key-tree.ts'
import type { Override } from './overrides.ts'
import { parseSpecification } from './parse.ts'
import { derivedDefaults } from './resolve-defaults.ts'
import { type RunSpecification, specificationSchema } from './schema.ts'
import { leavesAveraging } from './unset-keys.ts'

/** What a new run.yaml says where its user must choose a value. */
const examples: Readonly<Record<string, string>> = {
  'model.module': './my-model.ts',
  'data.images': './train-images-idx3-ubyte.gz',
  'data.labels': './train-labels-idx1-ubyte.gz',
}

/**
 * Returns a specification for a kind of model, and for the data that it needs, with examples where there is no default.
 * @throws MurmurError `SPECIFICATION_INVALID` for an override
 */
export function exampleSpecification(model: ModelKind, overrides: readonly Override[] = []): RunSpecification {
  const kinds = { model, data: dataKindOf(model) ?? 'text' }
  const keys = keyTree(specificationSchema).variants[0]!.keys.filter(({ name }) => name in kinds)
  const given = keys.flatMap(({ name, variants }) => {
    const kind = kinds[name as keyof typeof kinds]
    const required = variants.find(({ discriminator }) => discriminator?.value === kind)?.keys ?? []
    const values = [['kind', kind], ...required.map(key => [key.name, examples[`${name}.${key.name}`]])]
    return [[name, Object.fromEntries(values.filter(([, value]) => value !== undefined))]]
  })
  return parseSpecification(JSON.stringify(Object.fromEntries(given)), { overrides })
}

/**
 * Returns the run.yaml that `murmur init` writes, with every key, its unit and its source. Other variants stand in
 * comments.
 */
export function commentedSpecification(specification: RunSpecification = exampleSpecification('gpt')): string {
  const head = [
    '# A run of murmur. Every key is optional; its value is the default, unless a comment beside it names another default.',
    '# Peers of one run have the same specification: its hash is the id of the run.',
  ]
  const values: Readonly<Record<string, unknown>> = specification
  const derived = derivedDefaults(specification)
  const lines = keyTree(specificationSchema).variants[0]!.keys.flatMap(key => {
    const section = yamlLines(key, values[key.name], derived[key.name])
    return ['', ...(key.name === 'averaging' && leavesAveraging(specification) ? leftOpen(section) : section)]
  })
  return `${[...head, ...lines].join('\n')}\n`
}

/** Comments out the `averaging` section. Written out, it would count as the user's choice of an algorithm. */
function leftOpen(averaging: readonly string[]): string[] {
  return [
    '# Without this section, a large model gets `sparse` and a small one `pairwise`. Any key in it turns that choice off,',
    '# so uncomment `averaging:` together with the `algorithm` that you want.',
    ...averaging.map(line => line.replace(/^( *)(?=[^ #])/, '$1# ')),
  ]
}

/**
 * Returns the lines of one key, with its comment and the keys below it.
 * @param value undefined for a key that the specification leaves open
 * @param derived the default, or those below a mapping, where they depend on other settings
 */
function yamlLines(key: Key, value: unknown, derived: unknown): string[] {
  const comment = wrap(sentences(key)).map(line => `# ${line}`)
  // A derived default is commented out. Written out, it would stay as it is when the settings that it follows change.
  if (typeof derived === 'number' && value === derived)
    return [...comment, `# ${key.name}: ${derived} # follows other settings`]
  if (key.variants.length === 0) return [...comment, yamlLine({ ...key, default: derived ?? key.default }, value)]
  const chosen = chosenVariant(key, value)!
  if (value === undefined) return [...comment, `# ${key.name}:`, ...alternativeLines(chosen).map(line => `  ${line}`)]
  const others = key.variants.filter(variant => variant !== chosen)
  const alternatives = others.flatMap(variant => ['# or', ...alternativeLines(variant, chosen)])
  const values = value as Readonly<Record<string, unknown>>
  const defaults = (derived ?? {}) as Readonly<Record<string, unknown>>
  const children = chosen.keys.flatMap(child => yamlLines(child, values[child.name], defaults[child.name]))
  return [...comment, `${key.name}:`, ...[...children, ...alternatives].map(line => `  ${line}`)]
}

function yamlLine(key: Key, value: unknown): string {
  if (value === undefined) return `# ${key.name}:${key.default === undefined ? '' : ` ${yamlValue(key.default)}`}`
  const line = `${key.name}: ${yamlValue(value)}`
  const isDefault = key.default === undefined || isDeepStrictEqual(value, key.default)
  return isDefault ? line : `${line} # default: ${yamlValue(key.default)}`
}

/** Returns the commented-out lines of another variant, without the descriptions that the chosen one already has. */
function alternativeLines(variant: Variant, chosen?: Variant): string[] {
  const said = new Set(chosen?.keys.map(key => key.description))
  return variant.keys.flatMap(key => {
    const chooses = key.name === variant.discriminator?.key
    const given = chooses ? variant.discriminator?.value : key.default === undefined ? '...' : yamlValue(key.default)
    const line = `# ${key.name}: ${given}`
    if (said.has(key.description)) return line
    const below = key.variants.flatMap(each => alternativeLines(each)).map(text => `  ${text}`)
    const comment = sentences({ ...key, source: undefined })
    const beside = `${line.padEnd(24)} # ${comment}`
    return [...(beside.length <= 124 ? [beside] : [...wrap(comment).map(text => `# # ${text}`), line]), ...below]
  })
}

/** Returns the reference of all keys: docs/reference/run-specification.md. */
export function specificationReference(): string {
  const top = keyTree(specificationSchema).variants[0]!.keys
  const groups = top.filter(key => key.variants.length > 0)
  return `${[
    '# The run specification',
    '',
    '<!-- Written by specificationReference() in src/run/specification/documents.ts: change the schema, not this page. -->',
    '',
    'One YAML file says what a run is. Every key is optional, and an empty file is the default run. `murmur init` writes',
    'one with all keys and comments. A key that is unknown, a value that is out of range and a key that is there twice',
    'are refused with the line, the column and what was expected.',
    '',
    'Every command that reads the file also takes settings, which have priority over it: `--set optimizer.learningRate=0.002`',
    'for any key, as often as needed, and `--base`, `--steps`, `--tokens` or `--epochs`, `--batch`, `--learning-rate` and `--seed` for the frequent',
    "ones. The value is YAML, and the order of different keys does not matter. Another `kind`, `algorithm` or `policy` than the file's discards the file's keys of that section.",
    '',
    '## The name of a run',
    '',
    'Filled up with defaults, sorted and written as JSON, a specification is in canonical form; the first 128 bits of the',
    "SHA-256 of that are the run's id. Peers of different ids never mix. Comments, order and spelled-out defaults do not",
    'change the id.',
    '',
    'A stored run keeps its id and its settings whatever becomes of the defaults, also for peers that join it. The command that',
    'began it resumes it, as does `murmur train runs/a/run.yaml -d runs/a`. An edited copy of that file is a new specification,',
    'with the current defaults.',
    '',
    'A relative path is looked up in the working directory, then beside run.yaml; murmur warns if both have it. `~` is your home',
    'folder, and `data.paths` may be one path. `model.module` is always below the folder of run.yaml.',
    '',
    'Paths stay on their machine. In the stored run, `own:examples`, `own:documents` or `own:images` stands for the data, and',
    '`murmur join` then asks for `--data`. `data.tokenizer.file`, `base.file` and `teacher.file` lose their folders, and are part',
    'of the specification with the hashes of their contents. Joining peers fetch these files from the swarm.',
    '',
    '## Changed settings',
    '',
    'The same command continues an interrupted run. With other settings, `murmur start` and `murmur train` continue the last run from',
    'its newest checkpoint as a run of its own, whose `parent` is the earlier one: `murmur start run.yaml --steps 4000` extends a run',
    'that has finished 2000 steps. It gets the next directory (`runs/murmuration-2`), and nothing of the earlier run changes. The',
    'schedule spans the new number of steps, so a learning rate that had decayed rises again; its default peak',
    '[follows the new length](training.md#learning-rate). Another `name`, `seed`, `model` or',
    '`data.tokenizer` needs another `--directory`, and starts a new run there.',
    '',
    'New data, or `--round`, begins the next round instead: a run from step 0 in the same directory, which starts with the last',
    'model. The earlier run moves to `rounds/<n>`. [Rounds](../guides/rounds.md) explains them.',
    '',
    '## Keys at the top',
    '',
    ...table(top.filter(key => key.variants.length === 0)),
    ...groups.flatMap(key => groupSections(key, key.name)),
  ].join('\n')}\n`
}

function groupSections(key: Key, path: string): string[] {
  return [
    '',
    `## \`${path}\``,
    '',
    key.description,
    ...key.variants.flatMap((variant, i) => variantSection(variant, i === 0 && !key.optional, path)),
    // What several variants share is said once.
    ...new Set(
      key.variants.flatMap(variant =>
        variant.keys
          .filter(child => child.variants.length > 0)
          .map(child => groupSections(child, `${path}.${child.name}`).join('\n')),
      ),
    ),
  ]
}

function variantSection({ discriminator, keys }: Variant, isDefault: boolean, path: string): string[] {
  const leaves = keys.filter(key => key.variants.length === 0)
  if (!discriminator) return ['', ...table(leaves, path)]
  const title = `### \`${discriminator.key}: ${discriminator.value}\`${isDefault ? ' (default)' : ''}`
  const chooser = keys.find(key => key.name === discriminator.key)!
  const rest = leaves.filter(key => key !== chooser)
  return ['', title, '', sentences(chooser), ...(rest.length > 0 ? ['', ...table(rest, path)] : [])]
}

function table(keys: readonly Key[], path = ''): string[] {
  const cell = (text: string) => text.replaceAll('|', '\\|')
  return [
    '| Key | Default | Unit | Meaning | Expected | Source |',
    '|---|---|---|---|---|---|',
    ...keys.map(key => {
      const name = path ? `${path}.${key.name}` : key.name
      const open = key.optional ? 'none' : 'required'
      const fallback = key.default === undefined ? open : `\`${yamlValue(key.default)}\``
      const cells = [`\`${name}\``, fallback, key.unit ?? '', descriptionOf(key), key.expected, key.source ?? '']
      return `| ${cells.map(cell).join(' | ')} |`
    }),
  ]
}

function sentences({ description, unit, source, only, variants, expected }: Key): string {
  const choices = expected.startsWith('one of') ? ` ${expected[0]!.toUpperCase()}${expected.slice(1)}.` : ''
  return `${descriptionOf({ description, only })}${unit && variants.length === 0 ? ` Unit: ${unit}.` : ''}${choices}${source ? ` (${source})` : ''}`
}

function descriptionOf({ description, only }: Pick<Key, 'description' | 'only'>): string {
  return only ? `${description} Only with \`${only}\`.` : description
}

/** Formats a value as JSON, which is valid YAML. Plain words lose their quotes, to be easier to read. */
function yamlValue(value: unknown): string {
  return typeof value === 'string' && /^[a-z][a-z0-9]*$/.test(value) ? value : JSON.stringify(value)
}

function wrap(text: string, width = 100): string[] {
  const lines: string[] = []
  for (const word of text.split(' ')) {
    const last = lines.at(-1)
    if (last !== undefined && last.length + 1 + word.length <= width) lines[lines.length - 1] = `${last} ${word}`
    else lines.push(word)
  }
  return lines
}
