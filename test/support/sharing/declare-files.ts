import { channel } from 'node:diagnostics_channel'
import { registerHooks } from 'node:module'
import test from 'ava'
import { type CollectedTest, collected } from './collect-tests.ts'

/**
 * Declares the tests of several files, to run one at a time. They are collected first, because AVA accepts no more tests
 * after an `await`.
 */
export async function declareFiles(folder: URL, files: readonly string[]): Promise<void> {
  const collector = import.meta.resolve('./collect-tests.ts')
  const hooks = registerHooks({
    resolve: (specifier, context, next) => next(specifier === 'ava' ? collector : specifier, context),
  })
  // record-cost.ts charges what follows to this file.
  const announce = (file: string): void => channel('murmur-test-file').publish(new URL(file, folder).href)
  const tests = new Map<string, CollectedTest[]>()
  for (const file of process.env.MURMUR_TEST_REVERSE ? files.toReversed() : files) {
    announce(file)
    await import(new URL(file, folder).href)
    if (collected.length === 0) throw new Error(`No tests found in ${file}`)
    tests.set(file, collected.splice(0))
  }
  hooks.deregister()
  Object.freeze(collected) // so that a test declared too late fails instead of being lost

  for (const [file, own] of tests) {
    const prefix = file.replace('.test.ts', '').replaceAll('/', ' › ')
    // As in a process of its own, a file's serial tests come first.
    for (const { title, body, skip } of own.toSorted((a, b) => Number(b.serial) - Number(a.serial))) {
      const declare = skip ? test.serial.skip : test.serial
      declare(`${prefix} › ${title}`, t => {
        announce(file)
        return body(t)
      })
    }
  }
}
