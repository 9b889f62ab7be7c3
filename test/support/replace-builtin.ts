import { syncBuiltinESMExports } from 'node:module'
import type { ExecutionContext } from 'ava'

/** Replaces functions of one of Node's modules until the test ends. The test must be serial. */
export function replaceBuiltin<T extends object>(t: ExecutionContext, module: T, functions: Partial<T>): void {
  const real = Object.fromEntries(Object.keys(functions).map(name => [name, module[name as keyof T]]))
  const install = (chosen: object): void => {
    Object.assign(module, chosen)
    syncBuiltinESMExports()
  }
  install(functions)
  t.teardown(() => install(real))
}

/** A system call that always fails. */
export const failing = (syscall: string, code: string) => (): Promise<never> =>
  Promise.reject(Object.assign(new Error(code), { code, syscall }))
