import { join } from 'node:path'
import { shareProcesses } from '../support/sharing/share-processes.ts'
import quick, { quickFiles } from './quick.config.js'

const files = process.env.MURMUR_TEST_FILES.split('\n')
const { shared = [], own = [] } = Object.groupBy(files, file => (quickFiles.includes(file) ? 'shared' : 'own'))

/** The files that main.ts has selected. */
export default {
  ...quick,
  // The four weeks through NAT compute for a quarter of an hour without a result.
  timeout: '40m',
  files: [...own, ...shareProcesses(join(import.meta.dirname, '../..'), shared)],
}
