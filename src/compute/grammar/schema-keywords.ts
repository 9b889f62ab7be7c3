import { isDeepStrictEqual } from 'node:util'
import * as z from 'zod'
import { isMapping } from '../../core/settings/merge.ts'
import { Unsupported } from './rules.ts'

export const JSON_TYPES = ['object', 'array', 'string', 'number', 'integer', 'boolean', 'null'] as const
export type JsonType = (typeof JSON_TYPES)[number]

const count = z.int().min(0)
const list = z.array(z.unknown()).min(1)

const enforced = z
  .object({
    type: z.preprocess(type => [type].flat(), z.array(z.enum(JSON_TYPES)).min(1)),
    $ref: z.string(),
    anyOf: list,
    oneOf: list,
    allOf: list,
    enum: list,
    const: z.unknown(),
    properties: z.custom<Record<string, unknown>>(isMapping),
    required: z.array(z.string()),
    additionalProperties: z.unknown(),
    propertyNames: z.unknown(),
    items: z.unknown(),
    prefixItems: z.array(z.unknown()),
    additionalItems: z.unknown(),
    minItems: count.max(1000),
    maxItems: count,
    minLength: count,
    maxLength: count,
    pattern: z.string(),
    format: z.string(),
    minimum: z.number(),
    maximum: z.number(),
    exclusiveMinimum: z.number(),
    exclusiveMaximum: z.number(),
  })
  .partial()

/** One level of a schema, without its annotations. */
export type Keywords = z.output<typeof enforced>

/** All other assertions of drafts 4 to 2020-12. Keywords in neither list are annotations. */
const REFUSED = `not if multipleOf uniqueItems contains minProperties maxProperties patternProperties dependencies
  dependentRequired dependentSchemas unevaluatedItems unevaluatedProperties $dynamicRef $recursiveRef`.split(/\s+/)

const NEUTRAL: Readonly<Record<string, unknown>> = { uniqueItems: false, minProperties: 0 }

/** Keywords whose meaning depends on their neighbours. */
const FAMILIES = [
  ['properties', 'additionalProperties'],
  ['prefixItems', 'items', 'additionalItems'],
]

/** What a lenient schema gives up at one place, step by step, until the rest can be enforced. */
export const CONCESSIONS: readonly (readonly string[])[] = [
  REFUSED,
  ['format', 'pattern', 'propertyNames'],
  ['minLength', 'maxLength', 'minItems', 'maxItems', 'minimum', 'maximum', 'exclusiveMinimum', 'exclusiveMaximum'],
]

export function conceded(schema: unknown, steps: number): unknown {
  if (steps === 0 || !isMapping(schema)) return schema
  const ignored = CONCESSIONS.slice(0, steps).flat()
  return Object.fromEntries(Object.entries(schema).filter(([key]) => !ignored.includes(key)))
}

/** Whether a schema says that no value is allowed. */
export const isNever = (schema: unknown): boolean => schema === false || isDeepStrictEqual(schema, { not: {} })

/** Returns the assertions at one level of a schema. @throws Unsupported */
export function keywordsOf(schema: unknown): Keywords {
  if (schema === true) return {}
  if (isNever(schema)) throw new Unsupported('no value is allowed')
  if (!isMapping(schema)) throw new Unsupported('expected a schema, which is a JSON object')
  const refused = REFUSED.find(key => key in schema && schema[key] !== NEUTRAL[key])
  if (refused) throw new Unsupported(`\`${refused}\` is not supported`)
  const { data, error } = enforced.safeParse(schema)
  if (data) return data
  const { path, message } = error.issues[0]!
  throw new Unsupported(`\`${String(path[0])}\` is invalid (${message})`)
}

/** The keywords for values that satisfy two schemas. @throws Unsupported if both restrict the same thing */
export function intersection(a: Keywords, b: Keywords): Keywords {
  const clash = (Object.keys(a) as (keyof Keywords)[]).find(key => {
    const family = (FAMILIES.find(keys => keys.includes(key)) ?? [key]) as (keyof Keywords)[]
    return family.some(each => each in b) && family.some(each => !isDeepStrictEqual(a[each], b[each]))
  })
  if (clash) throw new Unsupported(`\`${clash}\` conflicts with another schema for the same value`)
  return { ...a, ...b }
}

/** The values that `const` and `enum` leave; undefined without them. */
export function valuesOf(keywords: Keywords): unknown[] | undefined {
  const isConstant = (value: unknown): boolean => !('const' in keywords) || isDeepStrictEqual(value, keywords.const)
  const values = keywords.enum ?? ('const' in keywords ? [keywords.const] : undefined)
  return values?.filter(value => isConstant(value) && (keywords.type?.some(type => hasType(value, type)) ?? true))
}

function hasType(value: unknown, type: JsonType): boolean {
  if (value === null) return type === 'null'
  if (Array.isArray(value)) return type === 'array'
  return type === 'integer' ? Number.isInteger(value) : typeof value === type
}
