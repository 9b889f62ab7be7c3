import { join } from 'node:path'
import { changedFiles, nearestTests, testsImporting } from '../support/changed-tests.ts'
import { shareProcesses } from '../support/sharing/share-processes.ts'
import quick, { quickFiles } from './quick.config.js'

const root = join(import.meta.dirname, '../..')
const since = process.env.MURMUR_TEST_SINCE || 'HEAD'
const isNearest = Boolean(process.env.MURMUR_TEST_NEAREST)
const files = (isNearest ? nearestTests : testsImporting)(root, quickFiles, changedFiles(root, since))

const relation = isNearest ? 'are nearest to' : 'import'
console.error(`${files.length} of the ${quickFiles.length} files of npm test ${relation} a change since ${since}`)
if (isNearest) for (const file of files) console.error(`  ${file}`)
// AVA takes an empty list for a mistake.
if (files.length === 0) process.exit(0)

/** `npm run test:changed`: the files of `npm test` that import a change. `check:changed` takes only the nearest. */
export default { ...quick, files: shareProcesses(root, files) }
