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

export function sentences({ description, unit, source, only, variants, expected }: Key): string {
  const choices = expected.startsWith('one of') ? ` ${expected[0]!.toUpperCase()}${expected.slice(1)}.` : ''
  return `${descriptionOf({ description, only })}${unit && variants.length === 0 ? ` Unit: ${unit}.` : ''}${choices}${source ? ` (${source})` : ''}`
}

export function descriptionOf({ description, only }: Pick<Key, 'description' | 'only'>): string {
  return only ? `${description} Only with \`${only}\`.` : description
}

/** Formats a value as JSON, which is valid YAML. Plain words lose their quotes, to be easier to read. */
export function yamlValue(value: unknown): string {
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
