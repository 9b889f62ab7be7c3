import { readFileSync } from 'node:fs'
import { Ajv } from 'ajv'
import { Ajv2020 } from 'ajv/dist/2020.js'
import formats from 'ajv-formats'
import * as z from 'zod'

export type JsonSchema = Record<string, unknown>

export const zodSchemas: Readonly<Record<string, z.ZodObject>> = {
  Person: z.object({ name: z.string().min(1), age: z.int().min(0).max(120), email: z.email() }),
  Sentiment: z.object({
    label: z.enum(['positive', 'negative', 'très "neutre"']),
    confidence: z.number().min(0).max(1),
  }),
  Place: z.object({
    city: z.string().max(500),
    latitude: z.number().min(-90).max(90),
    zip: z.string().regex(/^\d{5}$/),
  }),
  Order: z.object({
    items: z
      .array(z.object({ name: z.string(), count: z.int().positive() }))
      .min(1)
      .max(3),
    paid: z.boolean(),
  }),
  Event: z.object({ id: z.uuid(), day: z.iso.date(), note: z.string().nullable() }),
  Shape: z.object({
    shape: z.discriminatedUnion('kind', [
      z.object({ kind: z.literal('circle'), radius: z.number() }),
      z.object({ kind: z.literal('square'), side: z.int() }),
    ]),
  }),
  Recipe: z.object({ title: z.string().describe('A short name'), tags: z.array(z.string().max(12)).length(2) }),
}

/** The output of pydantic 2's `model_json_schema()`. */
export const pydanticSchemas: Readonly<Record<string, JsonSchema>> = JSON.parse(
  readFileSync(new URL('../fixtures/pydantic-schemas.json', import.meta.url), 'utf8'),
)

const [draft7, draft2020] = [Ajv, Ajv2020].map(Validator =>
  formats.default(new Validator({ strict: false, logger: false })),
)

/** Ajv's verdict on a text: empty if it is valid. */
export function violations(schema: JsonSchema, text: string): string {
  const ajv = String(schema.$schema).includes('draft-07') ? draft7! : draft2020!
  try {
    return ajv.validate(schema, JSON.parse(text)) ? '' : `${ajv.errorsText()}: ${text}`
  } catch (error) {
    return `${error}: ${text}`
  }
}
