import * as z from 'zod'
import { keyDocumentation } from '../../../core/settings/setting.ts'
import { fieldSettings } from './record-schema.ts'

/** The share of its data that a site agrees to lose. It applies to text and images alike. */
export const maxSkipped = () =>
  z.number().min(0).max(1).optional().register(keyDocumentation, {
    description:
      'Share of the examples that may be skipped without a question, whole files and classes included. It holds only for the site that sets it.',
    unit: 'fraction of the data',
  })

/** The keys of `data` in which a site answers questions about its files. They are no part of the run. */
export const ANSWER_KEYS = ['hiddenRows', 'maxSkipped'] as const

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
  hiddenRows: z.enum(['skip', 'read']).optional().register(keyDocumentation, {
    description:
      'What becomes of the rows that a spreadsheet hides. Without it, training asks. It holds only for the site that sets it.',
  }),
  maxSkipped: maxSkipped(),
  trainLabels: z.boolean().optional().register(keyDocumentation, {
    description: 'Whether a `label` beside `text` is trained as its answer. Without this key: if the run has a base.',
  }),
}
