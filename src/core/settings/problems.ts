import { closest, distance } from 'fastest-levenshtein'
import type * as z from 'zod'
import { chosenVariant, type Key, keyAt, keyTree, mappingsAt } from './key-tree.ts'
import { isMapping } from './merge.ts'

/** One fault in a specification, with its place and its message. */
export interface Problem {
  path: readonly PropertyKey[]
  /** True when the key itself is wrong, false when its value is. */
  atKey: boolean
  message: string
  /** The offending value. A list or a mapping is replaced by words that say it is one. */
  value: string | number | boolean | null | undefined
  expected: string
  suggestion?: string
}

/** What a schema found wrong with a value that a person wrote, one problem for each place. */
export function problemsIn(schema: z.ZodType, value: unknown, { issues }: Pick<z.ZodError, 'issues'>): Problem[] {
  const root = keyTree(schema)
  const problems = issues.flatMap(issue => problemsOf(issue, root, value))
  const paths = problems.map(problem => JSON.stringify(problem.path))
  return problems.filter((_, i) => paths.indexOf(paths[i]!) === i)
}

function problemsOf(issue: z.core.$ZodIssue, root: Key, value: unknown): Problem[] {
  if (issue.code === 'unrecognized_keys') {
    return issue.keys.map(name => unknownKey([...issue.path, name], root, value))
  }
  if (issue.code === 'invalid_key') return [wrongName(issue.path, root, value)]
  // Whoever wrote a mapping in place of a name needs to hear what is wrong inside it.
  if (
    issue.code === 'invalid_union' &&
    keyAt(root, issue.path, value).longForms &&
    isMapping(valueAt(value, issue.path))
  )
    return issue.errors
      .at(-1)!
      .flatMap(inner => problemsOf({ ...inner, path: [...issue.path, ...inner.path] }, root, value))
  if (issue.code === 'custom') {
    const given = issue.params ? issue.params.value : valueAt(value, issue.path)
    return [wrongValue(issue.path, given, issue.message, issue.params?.found)]
  }
  return [wrongValue(issue.path, valueAt(value, issue.path), expectedAt(issue, root, value))]
}

function expectedAt(issue: z.core.$ZodIssue, root: Key, value: unknown): string {
  // A union that a key chooses from has no errors of its own; other unions have those of each alternative.
  const isChoice = issue.code === 'invalid_union' && issue.errors.length === 0
  const choices = isChoice ? variantsAt(issue.path, root, value) : []
  if (choices.length > 0) return `one of ${choices.join(', ')}`
  const key = keyAt(root, issue.path, value)
  return typeof issue.path.at(-1) === 'number' ? (key.expectedItem ?? key.expected) : key.expected
}

/**
 * Builds the problem for a value that is not `expected`, which is a phrase such as "an integer >= 1".
 * @param found describes a list or mapping whose size would not explain the fault
 */
export function wrongValue(path: readonly PropertyKey[], value: unknown, expected: string, found?: string): Problem {
  const where = path.length > 0 ? `\`${pathText(path)}\`` : 'the specification'
  const given = found ?? (value === undefined ? 'nothing' : shown(value))
  return {
    path,
    atKey: false,
    value: scalar(value),
    expected,
    message: `Expected ${where} to be ${expected}, got ${given}`,
  }
}

function wrongName(path: readonly PropertyKey[], root: Key, whole: unknown): Problem {
  const parents = path.slice(0, -1)
  const value = String(path.at(-1))
  const expected = keyAt(root, parents, whole).expectedName ?? 'a text'
  const message = `Expected each name in \`${pathText(parents)}\` to be ${expected}, got ${shown(value)}`
  return { path, atKey: true, value, expected, message }
}

/** The values of a key that chooses what its neighbours mean; none if it is no such key. */
function variantsAt(path: readonly PropertyKey[], root: Key, value: unknown): string[] {
  return mappingsAt(keyAt(root, path.slice(0, -1), value)).flatMap(variant => variant.discriminator?.value ?? [])
}

function unknownKey(path: readonly PropertyKey[], root: Key, whole: unknown): Problem {
  const parents = path.slice(0, -1)
  const parent = keyAt(root, parents, whole)
  const variant = chosenVariant(parent, valueAt(whole, parents))
  const siblings = variant?.keys.map(key => key.name) ?? []
  const owners = mappingsAt(parent)
    .filter(other => other.keys.some(key => key.name === path.at(-1)))
    .flatMap(({ discriminator }) => discriminator ?? [])
  const suggestion = owners[0] ? undefined : suggest(String(path.at(-1)), parents, siblings, root)
  const expected = `one of ${siblings.join(', ')}`
  const value = valueAt(whole, path)
  const message = [
    `Unknown key \`${pathText(path)}\`, with the value ${shown(value)}: `,
    owners[0]
      ? `only ${owners[0].key} ${owners.map(({ value }) => value).join(' or ')} has it, not ${variant?.discriminator?.value}. `
      : '',
    suggestion ? `did you mean \`${suggestion}\`? ` : '',
    `Expected ${expected}`,
  ].join('')
  return { path, atKey: true, value: scalar(value), expected, suggestion, message }
}

/** The nearest key beside the wrong one, or else a key of exactly this name elsewhere. */
function suggest(
  name: string,
  parents: readonly PropertyKey[],
  siblings: readonly string[],
  root: Key,
): string | undefined {
  const near =
    siblings.length > 0
      ? closest(
          name.toLowerCase(),
          siblings.map(sibling => sibling.toLowerCase()),
        )
      : ''
  const sibling = siblings.find(candidate => candidate.toLowerCase() === near)
  if (sibling && distance(name.toLowerCase(), near) <= Math.ceil(name.length * 0.4)) {
    return pathText([...parents, sibling])
  }
  return everyPath(root)
    .find(path => path.at(-1)?.toLowerCase() === name.toLowerCase())
    ?.join('.')
}

function everyPath(key: Key): string[][] {
  const below = key.variants.flatMap(variant => variant.keys)
  return below.flatMap(child => [[child.name], ...everyPath(child).map(path => [child.name, ...path])])
}

/**
 * Writes a path as `averaging.every` or `data.paths[1]`. A strange key is quoted and cut, so that a message stays one
 * line.
 */
function pathText(path: readonly PropertyKey[]): string {
  return path.reduce<string>((text, segment) => {
    if (typeof segment === 'number') return `${text}[${segment}]`
    const name = String(segment)
    const plain = /^[\w-]{1,60}$/.test(name) ? name : shown(name)
    return text ? `${text}.${plain}` : plain
  }, '')
}

export function valueAt(value: unknown, path: readonly PropertyKey[]): unknown {
  return path.reduce((here, segment) => (here as Record<PropertyKey, unknown> | undefined)?.[segment], value)
}

/** Shows a value on one short line. It avoids JSON for numbers, because NaN and infinity have names only in YAML. */
function shown(value: unknown): string {
  const plain = scalar(value)
  const text = typeof plain === 'string' && plain === value ? JSON.stringify(plain) : String(plain)
  const visible = text.replaceAll(/\p{Cc}/gu, c => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`)
  return visible.length > 60 ? `${visible.slice(0, 60)}...` : visible
}

/** Replaces a list or mapping by a short description, because what a peer sent may be nested too deeply to print. */
function scalar(value: unknown): Problem['value'] {
  if (Array.isArray(value)) return `a list of ${value.length}`
  if (typeof value === 'object' && value !== null) return 'a mapping'
  return value as Problem['value']
}
