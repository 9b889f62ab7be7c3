import * as z from 'zod'
import { configurable } from '../../core/settings/configurable.ts'
import { keyDocumentation, path, settings } from '../../core/settings/setting.ts'
import { formatOfTokenizer } from './chat/text-format.ts'
import { documentData } from './documents/document-data.ts'
import { readSettings } from './files/read-settings.ts'
import type { OpenData, OpenDataInit } from './open-data.ts'
import {
  alpha,
  classesPerPartition,
  partitions,
  rejectOtherSkew,
  validation,
  withSkew,
} from './partitions/peer-partition.ts'
import { shippedText } from './paths/placeholders.ts'
import { findTextFiles, type TextFiles, type TextInput } from './text-input.ts'
import { textTokenizer, tokenizer } from './tokenizers/open-tokenizer.ts'

const options = settings(
  { description: 'Documents, examples or conversations, cut into tokens by `tokenizer`.' },
  {
    paths: z
      .array(path())
      .max(1000)
      .refine(
        ({ length }) => length > 0,
        'at least one path (remove it to pass your files with --data, or to train on the built-in text)',
      )
      .default([shippedText])
      .register(keyDocumentation, {
        description:
          'Files, folders and globs, relative to the folder murmur is started in. `builtin:moby-dick` ships with murmur; every peer has it. Peers send each other neither text nor paths: the stored run says `own:examples` or `own:documents`, and each site names its files with `--data`.',
      }),
    ...readSettings,
    system: z.string().min(1).max(16_000).optional().register(keyDocumentation, {
      description: 'System message of every example that has none of its own.',
    }),
    tokenizer: tokenizer(),
    partitions: partitions(),
    partition: z.enum(['iid', 'document', 'dirichlet', 'classes']).default('iid').register(keyDocumentation, {
      description:
        'How the data is split: `iid` into chunks of at most 16 Ki tokens, `document` into whole documents, so that peers have different text, `dirichlet` with the chunks of each folder (of each document, if there is only one folder) in random proportions, `classes` with a fixed number of those folders in each partition.',
    }),
    alpha: alpha(),
    classesPerPartition: classesPerPartition(),
    validation: validation(),
  },
)
  .superRefine(rejectOtherSkew)
  .overwrite(withSkew)

export type TextConfig = z.output<typeof options>

export const textData = configurable(options, config => async (init: OpenDataInit): Promise<OpenData> => {
  const { found, input } = await openText(config, init)
  if (found.content !== 'examples') return await documentData(found, input, config, init)
  // Most volunteers' pages train on documents, and never load this.
  const { exampleData } = await import('./examples/example-data.ts')
  return await exampleData(found, input, config, init)
})

/** A run's files on this machine, and how they become tokens. @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID`, `TOKENIZER_INVALID` */
export async function openText(
  config: TextConfig,
  init: OpenDataInit,
): Promise<{ found: TextFiles; input: TextInput }> {
  const found = await findTextFiles({ ...init, paths: init.paths ?? config.paths }, config)
  const tokenizer = await textTokenizer(config.tokenizer, init)
  const settings = { ...config, redaction: init.redaction }
  // Only a pretrained model brings a format. One that is trained from scratch has no template to miss.
  if (init.format && !init.format.template && found.files.some(({ schema }) => schema?.columns.messages))
    found.warnings.push(
      'The model has no chat template, so conversations become plain text without roles: choose its chat version, or save a template as chat_template.jinja in its folder',
    )
  return {
    found,
    input: {
      tokenizer,
      format: init.format ?? formatOfTokenizer(tokenizer),
      settings,
      cache: init.cache,
      longestContext: init.longestContext,
    },
  }
}
