import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { fileHash, keyDocumentation, PATH_FORM, path, settings } from '../../core/settings/setting.ts'
import { every } from '../averaging/due-shards.ts'
import { barrierTimeout } from '../averaging/synchronous.ts'
import { algorithm } from './algorithm.ts'

const options = settings(
  { description: 'A rule of your own in a file (docs/guides/own-rule.md). This key may be left out.' },
  {
    module: path().register(keyDocumentation, {
      description: 'The file. It is never sent: a joiner names its copy with --rule.',
      form: PATH_FORM,
    }),
    sha256: fileHash('SHA-256 of the file. Empty: filled in at the start.'),
    every: every(20, 'Interval between two averaging rounds.'),
    gradients: z.boolean().default(false).register(keyDocumentation, { description: 'The rule averages gradients.' }),
    options: z
      .record(z.string().max(64), z.union([z.number(), z.boolean(), z.string().max(256)]))
      .default({})
      .register(keyDocumentation, { description: "The rule's own settings." }),
    timeout: barrierTimeout(),
  },
)

/**
 * The algorithm `module`, which here only refuses: settings may come from another peer, so they never load code. A peer
 * whose user has named the file gets that rule as its `averager` instead.
 */
export const moduleRule = algorithm(options, ({ module }) => {
  throw new MurmurError({
    code: 'MODEL_MISSING',
    message: `This run averages by a rule in a file, which peers never send each other: pass your copy of ${module} with --rule (in Python, rule=)`,
    details: { path: module },
  })
})
