import type * as XGrammar from '@mlc-ai/web-xgrammar'

/**
 * Loads XGrammar. Call it in a worker thread only: the package is a browser script, which reads `location` and defines a global.
 * Resolving it at run time keeps its WebAssembly out of bundles.
 */
export async function loadXGrammar(): Promise<typeof XGrammar> {
  const href = import.meta.resolve('@mlc-ai/web-xgrammar')
  Object.assign(globalThis, { location: { href } })
  await import(href)
  return Reflect.get(globalThis, 'xgrammar')
}
