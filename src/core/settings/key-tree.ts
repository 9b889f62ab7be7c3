import * as z from 'zod'
import { type KeyDocumentation, keyDocumentation } from './setting.ts'

/** The description of one key of a schema, from which error messages and documents are made. */
export interface Key extends KeyDocumentation {
  name: string
  /** What the value must be, in words for messages: "an integer >= 1". */
  expected: string
  /** What each item of a list must be, in the same form. */
  expectedItem?: string
  /** The default value; undefined where the user must give a value, or may leave the key out. */
  default?: unknown
  /** Whether the key may be left out although it has no default. */
  optional: boolean
  /** The keys below this one, or below each item of a list; several variants where `discriminator` decides, the default one first. */
  variants: readonly Variant[]
  /** The mappings that a key takes beside plain names. Such a key is documented as a single value, so it has no `variants`. */
  longForms?: readonly Variant[]
  /** What stands under each name of a mapping whose names are free. */
  entry?: Key
  /** What the names in such a mapping must be. */
  expectedName?: string
}

export interface Variant {
  /** The key whose value chooses this variant, and that value. */
  discriminator?: { key: string; value: string }
  keys: readonly Key[]
}

interface JsonSchema extends Partial<KeyDocumentation> {
  type?: string
  const?: string
  enum?: string[]
  default?: unknown
  minimum?: number
  maximum?: number
  exclusiveMinimum?: number
  exclusiveMaximum?: number
  minLength?: number
  maxLength?: number
  minItems?: number
  maxItems?: number
  /** The schema of a list's items; false where `prefixItems` are all there are. */
  items?: JsonSchema | false
  prefixItems?: JsonSchema[]
  properties?: Record<string, JsonSchema>
  propertyNames?: JsonSchema
  required?: string[]
  oneOf?: JsonSchema[]
  anyOf?: JsonSchema[]
  additionalProperties?: JsonSchema | boolean
}

/** Describes a whole schema as one key without a name. */
export function keyTree(schema: z.ZodType): Key {
  return readKey('', z.toJSONSchema(schema, { io: 'input', metadata: keyDocumentation }) as JsonSchema, true)
}

/** The mappings that a key's value may be. */
export const mappingsAt = (key: Key): readonly Variant[] => key.longForms ?? key.variants

/** The keys that apply below `key` for this value: those of the variant it chooses, or of the default one. */
export function chosenVariant(key: Key, value: unknown): Variant | undefined {
  const chosen = mappingsAt(key).find(({ discriminator }) => {
    return discriminator && (value as Record<string, unknown> | null)?.[discriminator.key] === discriminator.value
  })
  return chosen ?? mappingsAt(key)[0]
}

/** The key at a path in a value, as far as the path leads. Items of lists are described by their list's key. */
export function keyAt(root: Key, path: readonly PropertyKey[], value: unknown): Key {
  let key = root
  let here = value
  for (const segment of path) {
    const next = chosenVariant(key, here)?.keys.find(candidate => candidate.name === segment) ?? key.entry
    if (!next && typeof segment !== 'number') return key
    key = next ?? key
    here = (here as Record<PropertyKey, unknown> | undefined)?.[segment]
  }
  return key
}

function readKey(name: string, schema: JsonSchema, required: boolean): Key {
  const item = itemOf(schema)
  const mappings = mappingsOf(item ?? schema).map(readVariant)
  const takesNames = schema.anyOf?.some(one => one.enum) && mappings.length > 0
  const variants = takesNames ? [] : mappings
  const { additionalProperties: entry } = schema
  return {
    name,
    description: schema.description ?? '',
    unit: schema.unit,
    source: schema.source,
    only: schema.only,
    default: schema.default,
    optional: !required && schema.default === undefined,
    expected: expectation(schema, variants),
    expectedItem: item && expectation(item, []),
    expectedName: schema.propertyNames && expectation(schema.propertyNames, []),
    variants,
    ...(takesNames && { longForms: mappings }),
    ...(typeof entry === 'object' && Object.keys(entry).length > 0 && { entry: readKey('', entry, true) }),
  }
}

/** What each item of a list is; those of a pair are alike. */
function itemOf({ items, prefixItems }: JsonSchema): JsonSchema | undefined {
  return items || prefixItems?.[0]
}

function mappingsOf(schema: JsonSchema): JsonSchema[] {
  if (schema.properties) return [schema]
  return (schema.oneOf ?? schema.anyOf ?? []).flatMap(mappingsOf)
}

function readVariant(schema: JsonSchema): Variant {
  const properties = Object.entries(schema.properties ?? {})
  const [key, chooser] = properties.find(([, property]) => property.const !== undefined) ?? []
  return {
    discriminator: key && chooser?.const !== undefined ? { key, value: chooser.const } : undefined,
    keys: properties.map(([name, property]) => readKey(name, property, schema.required?.includes(name) ?? false)),
  }
}

function expectation(schema: JsonSchema, variants: readonly Variant[]): string {
  if (variants.length > 0 && schema.type !== 'array') return 'a mapping of keys'
  if (schema.anyOf) return schema.anyOf.map(one => expectation(one, [])).join(', or ')
  if (schema.type === 'object' || schema.oneOf) return 'a mapping of keys'
  if (schema.const !== undefined) return schema.const
  if (schema.enum) return `one of ${schema.enum.join(', ')}`
  if (schema.type === 'array') {
    const { minItems, maxItems } = schema
    const least = minItems === maxItems ? '' : minItems ? `${minItems} to ` : 'at most '
    return `a list${maxItems ? ` of ${least}${maxItems}` : ''}, each ${expectation(itemOf(schema) ?? {}, [])}`
  }
  if (schema.type === 'string') {
    if (schema.maxLength === undefined) return schema.form ?? 'a text'
    return `a text of ${schema.minLength ?? 0} to ${schema.maxLength} characters${schema.form ? `, ${schema.form}` : ''}`
  }
  if (schema.type === 'boolean') return 'true or false'
  return `${schema.type === 'integer' ? 'an integer' : 'a number'}${range(schema)}`
}

function range(schema: JsonSchema): string {
  const bounds: [string, number | undefined][] = [
    ['>=', schema.minimum],
    ['>', schema.exclusiveMinimum],
    ['<=', schema.maximum],
    ['<', schema.exclusiveMaximum],
  ]
  const said = bounds.filter(([, bound]) => bound !== undefined && Math.abs(bound) < Number.MAX_SAFE_INTEGER)
  return said.length > 0 ? ` ${said.map(([sign, bound]) => `${sign} ${bound}`).join(' and ')}` : ''
}
