import { appendFileSync, readdirSync, readFileSync } from 'node:fs'

const TICKS_PER_SECOND = 100

/** Returns the processor seconds of a process and all its descendants, whether these have ended or not. That needs Linux's /proc. */
export function processorSeconds(pid: number | string): number {
  try {
    const ticks = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)!.split(' ').slice(11, 15)
    const children = readdirSync(`/proc/${pid}/task`).flatMap(
      task => readFileSync(`/proc/${pid}/task/${task}/children`, 'utf8').match(/\d+/g) ?? [],
    )
    const own = ticks.reduce((sum, each) => sum + Number(each), 0) / TICKS_PER_SECOND
    return children.reduce((sum, child) => sum + processorSeconds(child), own)
  } catch {
    return 0 // It has ended meanwhile, and its parent will have its time.
  }
}

/** Charges seconds to the test file that these variables name, in the ledger from which test/suites/main.ts makes the table of costs. */
export function addToLedger(env: NodeJS.ProcessEnv, seconds: number): void {
  const { MURMUR_TEST_LEDGER, MURMUR_TEST_FILE } = env
  if (MURMUR_TEST_LEDGER) appendFileSync(MURMUR_TEST_LEDGER, `${MURMUR_TEST_FILE}\t${seconds}\n`)
}
