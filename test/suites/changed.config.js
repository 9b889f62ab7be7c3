import { join } from 'node:path'
import { changedFiles, testsImporting } from '../support/changed-tests.ts'
import { quickFiles } from '../support/quick-files.ts'
import { shareProcesses } from '../support/sharing/share-processes.ts'
import quick from './quick.config.js'

const root = join(import.meta.dirname, '../..')
const since = process.env.MURMUR_TEST_SINCE || 'HEAD'
const files = await testsImporting(root, quickFiles, changedFiles(root, since))

process.stderr.write(`${files.length} of the ${quickFiles.length} files of npm test import a change since ${since}\n`)
// AVA takes an empty list for a mistake.
if (files.length === 0) process.exit(0)

/** `npm run test:changed`: the files of `npm test` that import a change. */
export default { ...quick, files: shareProcesses(root, files) }
