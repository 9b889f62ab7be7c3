import { configurable } from '../../core/settings/configurable.ts'
import { count, fileHash, keyDocumentation, path, settings } from '../../core/settings/setting.ts'
import type { Model } from './model.ts'
import type { ModelInit } from './model-kind.ts'
import { openModule } from './module-model.ts'

const MODULE_FORM = 'a relative path of a .ts, .mts, .js or .mjs file, below the folder of the run file, without colons'

const options = settings(
  { description: 'A model of your own in a file (docs/guides/custom-models.md). This key may be left out.' },
  {
    module: path()
      .regex(/^(?!\/)[^\p{Cc}\\:]*\.m?[tj]s$/u) // no drive and no alternate data stream
      .regex(/^(?!(?:.*\/)?(?:\.\.|node_modules)\/)/isu) // some file systems ignore case
      .register(keyDocumentation, {
        description: 'The file. Each peer needs it on its own machine: it is never sent.',
        form: MODULE_FORM,
      }),
    sha256: fileHash('SHA-256 of the file, the same for all peers. Empty: filled in at the start.'),
    context: count(65_536).default(64).register(keyDocumentation, {
      description: 'Length of the windows of text that the model is given.',
      unit: 'tokens',
    }),
  },
)

/** The model kind `module`: a model that the user defines in a file. */
export const modelInFile = Object.assign(
  configurable(
    options,
    ({ sha256, context }) =>
      async ({ data, seed, file }: ModelInit): Promise<Model> =>
        await openModule({ path: file, sha256 }, { data, seed, context }),
  ),
  { data: undefined },
)
