import test, { type ExecutionContext } from 'ava'

/** Declares a serial test. */
export type DeclareTest = (title: string, body: (t: ExecutionContext) => void | Promise<void>) => void

const IN_CI = !['', '0', 'false'].includes(process.env.CI ?? '')

/**
 * For tests that need something `.ci/run` installs, such as a browser. Without it they fail in CI, where nobody would notice a skip, and
 * are skipped elsewhere.
 * @param problem what is missing and how to get it; undefined if nothing is
 */
export function needs(problem: string | undefined): DeclareTest {
  if (problem === undefined || !IN_CI) return optional(problem)
  return title => test.serial(title, t => t.fail(`Required in CI: ${problem}`))
}

/** For tests that need something CI may lack too, such as a CUDA device. Without it they are skipped, with the reason in their title. */
export function optional(problem: string | undefined): DeclareTest {
  if (problem === undefined) return test.serial
  return (title, body) => test.serial.skip(`${title} (${problem})`, body)
}
