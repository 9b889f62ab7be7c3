import { unescape as unescapeUri } from 'node:querystring'
import { isDeepStrictEqual } from 'node:util'
import { MurmurError } from '../../core/errors.ts'
import type { GivenSchema } from './constraint.ts'
import { numberGrammar } from './number-grammar.ts'
import { choice, literal, type Rules, repeat, Unsupported } from './rules.ts'
import {
  CONCESSIONS,
  conceded,
  intersection,
  isNever,
  JSON_TYPES,
  type JsonType,
  type Keywords,
  keywordsOf,
  valuesOf,
} from './schema-keywords.ts'
import { stringGrammar } from './string-grammar.ts'

/** A comma and at most one space. Small models fill their whole budget with whitespace where they may. */
const COMMA = '"," " "?'
const COLON = '":" " "?'

/** The most references and unions in a row, without an object or array between them. A cycle exceeds it. */
const MOST_HOPS = 32
/** Larger values of `maxItems` count as this. */
const MOST_ITEMS = 10_000

/**
 * Translates a JSON Schema to a grammar whose every sentence is valid. XGrammar's own translation lacks that guarantee: it ignores
 * keywords, allows 90.5 under `maximum: 90`, and lets a pattern's dot match a bare quote.
 */
export class SchemaGrammar {
  readonly #rules: Rules
  readonly #root: GivenSchema

  constructor(rules: Rules, root: GivenSchema) {
    this.#rules = rules
    this.#root = root
  }

  /**
   * Returns the rule for the whole schema.
   * @param also what the value must satisfy beside the schema
   * @throws MurmurError `USAGE` that names the keyword and its place
   */
  rule(also: Keywords = {}): string {
    return this.#value(this.#root.schema, '#', also)
  }

  #value(schema: unknown, at: string, also: Keywords = {}): string {
    const { field } = this.#root
    try {
      return this.#rules.once(JSON.stringify([field, schema, also]), () => this.#body(schema, at, also))
    } catch (error) {
      if (!(error instanceof Unsupported)) throw error
      const message = `Cannot enforce \`${field}\` at ${at.slice(0, 200)}: ${error.message}`
      throw new MurmurError({ code: 'USAGE', message, details: { field } })
    }
  }

  #body(schema: unknown, at: string, also: Keywords, concessions = 0): string {
    try {
      return choice(this.#alternatives(schema, also, concessions).flatMap(keywords => this.#options(keywords, at)))
    } catch (error) {
      if (!(error instanceof Unsupported && this.#root.isLenient) || concessions === CONCESSIONS.length) throw error
      return this.#body(schema, at, also, concessions + 1)
    }
  }

  /** Resolves references, unions and intersections to a list of plain schemas. */
  #alternatives(schema: unknown, also: Keywords, concessions: number, hops = 0): Keywords[] {
    if (hops > MOST_HOPS) throw new Unsupported('`$ref` leads in a circle')
    const { $ref, allOf = [], anyOf, oneOf, ...own } = keywordsOf(conceded(schema, concessions))
    const parts = $ref === undefined ? allOf : [this.#resolve($ref), ...allOf]
    let all = [intersection(own, also)]
    for (const union of [...parts.map(part => [part]), anyOf, oneOf].filter(each => each !== undefined)) {
      const branches = union
        .filter(branch => !isNever(branch))
        .map(branch => all.flatMap(each => this.#alternatives(branch, each, concessions, hops + 1)))
      if (union === oneOf && concessions === 0) requireDisjoint(branches)
      all = branches.flat()
      if (all.length > 1000) throw new Unsupported('unions have more than 1000 alternatives')
    }
    if (all.length === 0) throw new Unsupported('no value is allowed')
    return all
  }

  #resolve(reference: string): unknown {
    const [start, ...path] = unescapeUri(reference).split('/')
    const step = (value: unknown, key: string): unknown =>
      Object.getOwnPropertyDescriptor(value ?? {}, key.replaceAll('~1', '/').replaceAll('~0', '~'))?.value
    const target = start === '#' ? path.reduce(step, this.#root.schema) : undefined
    if (target !== undefined) return target
    throw new Unsupported(`\`$ref\` ${JSON.stringify(reference.slice(0, 80))} points to nothing within this schema`)
  }

  #options(keywords: Keywords, at: string): string[] {
    const values = valuesOf(keywords)
    if (!values)
      return (keywords.type ?? impliedTypes(keywords)).map(type => this.#rules.add(this.#typed(type, keywords, at)))
    const other = Object.keys(keywords).find(key => !['type', 'enum', 'const'].includes(key))
    if (other) throw new Unsupported(`\`${other}\` beside \`enum\` or \`const\` is not supported`)
    if (values.length === 0) throw new Unsupported('no value of `enum` or `const` has the right `type`')
    return values.map(value => literal(JSON.stringify(value)))
  }

  #typed(type: JsonType, keywords: Keywords, at: string): string {
    switch (type) {
      case 'object':
        return `"{" ${this.#members(keywords, at)} "}"`
      case 'array':
        return `"[" ${this.#items(keywords, at)} "]"`
      case 'string':
        return stringGrammar(this.#rules, keywords)
      case 'boolean':
        return '"true" | "false"'
      case 'null':
        return '"null"'
      default:
        return numberGrammar(type, keywords)
    }
  }

  /**
   * Writes an object's members: the declared properties in their order, and no others, since a free key could repeat
   * one.
   */
  #members(keywords: Keywords, at: string): string {
    const { properties, required = [], additionalProperties = true, propertyNames = true } = keywords
    if (!properties && required.length === 0) return this.#entries(propertyNames, additionalProperties, at)
    const declared = new Map(Object.entries(properties ?? {}))
    const names = [...new Set([...declared.keys(), ...required])]
    requireNames(names, keywordsOf(propertyNames))
    // Built from the end: the remaining members if none was written yet, and if one was.
    let [first, later] = ['""', '""']
    for (const name of names.toReversed()) {
      const schema = declared.has(name) ? declared.get(name) : additionalProperties
      const isOptional = !required.includes(name)
      if (isOptional && isNever(schema)) continue
      const value = this.#value(schema, `${at}/properties/${name}`)
      const member = this.#rules.add(`${literal(JSON.stringify(name))} ${COLON} ${value} ${later}`)
      first = isOptional ? `${member} | ${first}` : member
      later = this.#rules.add(`${COMMA} ${member}${isOptional ? ` | ${later}` : ''}`)
    }
    return `(${first})`
  }

  #entries(keys: unknown, values: unknown, at: string): string {
    if (isNever(values)) return '""'
    const key = this.#value(keys, `${at}/propertyNames`, { type: ['string'] })
    const entry = `${key} ${COLON} ${this.#value(values, `${at}/additionalProperties`)}`
    return `(${entry} (${COMMA} ${entry})*)?`
  }

  #items(
    { items = true, prefixItems = [], additionalItems = true, minItems = 0, maxItems }: Keywords,
    at: string,
  ): string {
    // Before draft 2020-12, a tuple was a list in `items`.
    const [tuple, rest] = Array.isArray(items) ? [items, additionalItems] : [prefixItems, items]
    const limit = maxItems === undefined ? Infinity : Math.min(maxItems, MOST_ITEMS)
    const most = isNever(rest) ? Math.min(limit, tuple.length) : limit
    if (minItems > most) throw new Unsupported('`minItems` is above the number of items allowed')
    if (most === 0) return '""'
    const further = (): string => this.#value(rest, `${at}/items`)
    const head = tuple.slice(0, most).map((item, i) => this.#value(item, `${at}/prefixItems/${i}`))
    if (head.length === 0) head.push(further())
    const left = { min: Math.max(0, minItems - head.length), max: most - head.length }
    const all = `${head.join(` ${COMMA} `)} ${left.max > 0 ? repeat(`(${COMMA} ${further()})`, left) : ''}`
    return minItems === 0 && tuple.length === 0 ? `(${all})?` : all
  }
}

/**
 * Infers the types of a schema that names none. Whoever lists properties expects an object, though any other value
 * would be valid too.
 */
function impliedTypes({ properties, items }: Keywords): readonly JsonType[] {
  if (properties) return ['object']
  return items ? ['array'] : JSON_TYPES
}

function requireNames(names: readonly string[], { type = ['string'], enum: listed, ...others }: Keywords): void {
  const areListed = names.every(name => listed?.includes(name) ?? true)
  if (!type.includes('string') || !areListed || Object.keys(others).length > 0)
    throw new Unsupported('`propertyNames` beside `properties` or `required` is not supported')
}

/** Refuses a `oneOf` in which a value may fit two branches, because a grammar cannot say "exactly one". */
function requireDisjoint(branches: readonly Keywords[][]): void {
  for (const [i, branch] of branches.entries()) {
    const earlier = branches.slice(0, i).flat()
    if (!branch.every(a => earlier.every(b => areDisjoint(a, b))))
      throw new Unsupported('`oneOf` needs alternatives that differ in type or in a required constant: use `anyOf`')
  }
}

function areDisjoint(a: Keywords, b: Keywords): boolean {
  const [ours, theirs] = [valuesOf(a), valuesOf(b)]
  if (ours && theirs) return !ours.some(value => theirs.some(other => isDeepStrictEqual(value, other)))
  const types = ({ type }: Keywords) => (type ?? JSON_TYPES).map(each => (each === 'integer' ? 'number' : each))
  const property = ({ properties }: Keywords, name: string): Keywords => keywordsOf(properties?.[name] ?? true)
  const discriminates = (name: string): boolean => areDisjoint(property(a, name), property(b, name))
  const required = [...(a.required ?? []), ...(b.required ?? [])]
  return types(a).every(type => !types(b).includes(type) || (type === 'object' && required.some(discriminates)))
}
