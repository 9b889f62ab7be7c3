import { join } from 'node:path'
import config, { SELF_CONTAINED } from '../../ava.config.js'
import { quickFiles } from '../support/quick-files.ts'
import { shareProcesses } from '../support/sharing/share-processes.ts'

/** Paths and titles after `npm test --` refer to the files as they are written. */
const hasArguments = !process.argv.at(-1).endsWith('.config.js')

export default {
  ...config,
  extensions: { ...config.extensions, js: true },
  environmentVariables: { ...config.environmentVariables, ...SELF_CONTAINED },
  files: hasArguments ? quickFiles : shareProcesses(join(import.meta.dirname, '../..'), quickFiles),
}
