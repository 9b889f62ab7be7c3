import { subscribe } from 'node:diagnostics_channel'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { addToLedger, processorSeconds } from './ledger.ts'

/** Loaded before every test file: under test/suites/main.ts, adds what the file takes to the ledger. */

const { env } = process
const nameOf = (url: string): string => relative(join(import.meta.dirname, '../..'), fileURLToPath(url))
let charged = 0

function charge(): void {
  const now = Math.max(charged, processorSeconds(process.pid))
  addToLedger(env, now - charged)
  charged = now
}

// A file that runs itself again, as in a network namespace, is counted by the outer process.
if (env.MURMUR_TEST_LEDGER && !env.MURMUR_TEST_FILE) {
  env.MURMUR_TEST_FILE = nameOf(test.meta.file)
  process.on('exit', charge)
  subscribe('murmur-test-file', url => {
    if (nameOf(url as string) === env.MURMUR_TEST_FILE) return
    charge()
    env.MURMUR_TEST_FILE = nameOf(url as string)
  })
}
