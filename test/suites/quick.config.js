import { join } from 'node:path'
import config from '../../ava.config.js'
import { shareProcesses } from '../support/sharing/share-processes.ts'
import { filesByTier } from './tiers.ts'

export const quickFiles = filesByTier().quick

/** Paths and titles after `npm test --` refer to the files as they are written. */
const hasArguments = !process.argv.at(-1).endsWith('.config.js')

export default {
  ...config,
  extensions: { ...config.extensions, js: true },
  files: hasArguments ? quickFiles : shareProcesses(join(import.meta.dirname, '../..'), quickFiles),
}
