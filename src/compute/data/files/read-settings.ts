import * as z from 'zod'
import { keyDocumentation } from '../../../core/settings/setting.ts'
import { fieldSettings } from './record-schema.ts'

/** The keys of `data` that say how files are read. Each site may have its own. */
export const readSettings = {
  fields: fieldSettings.optional().register(keyDocumentation, {
    description:
      'Columns of records whose names are not recognised, such as `{prompt: text, completion: category}`. `info.answer` names a nested field.',
  }),
  columns: z.array(z.string().trim().min(1).max(200)).max(1000).optional().register(keyDocumentation, {
    description:
      'Names the columns of tables that have no header, in order, such as `[prompt, completion]`. It holds only for the site that sets it.',
  }),
  format: z.enum(['text']).optional().register(keyDocumentation, {
    description: '`text` reads JSON and CSV files as plain text, not as records.',
  }),
  trainLabels: z.boolean().optional().register(keyDocumentation, {
    description: 'Whether a `label` beside `text` is trained as its answer. Without this key: if the run has a base.',
  }),
}
