import { registerHooks } from 'node:module'

/**
 * Loaded before every test file. The source and the tests import each other by exact relative paths, so Node need not search the disk
 * for each of thousands of imports.
 */
const folders = ['../../src/', '../'].map(path => new URL(path, import.meta.url).href)

registerHooks({
  resolve(specifier, context, next) {
    const isOwn = /^\..*\.ts$/.test(specifier) && folders.some(folder => context.parentURL?.startsWith(folder))
    if (!isOwn) return next(specifier, context)
    return { url: new URL(specifier, context.parentURL).href, format: 'module-typescript', shortCircuit: true }
  },
})
