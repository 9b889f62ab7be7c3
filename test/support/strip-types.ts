import { globSync } from 'node:fs'
import { enableCompileCache, registerHooks } from 'node:module'
import { pathToFileURL } from 'node:url'

/**
 * Runs before `npm test` and puts all modules into Node's compile cache, without their types. Otherwise each test process in a fresh clone
 * starts the type stripper for its own file, which takes longer than most tests.
 */

enableCompileCache('node_modules/.cache/compiled') // as in ava.config.js
registerHooks({
  resolve(specifier, context, next) {
    // Imports need not be followed: the loop gets to every file.
    if (![specifier, context.parentURL].some(url => url?.startsWith('data:'))) throw new Error('Not followed')
    return next(specifier, context)
  },
})
for (const path of globSync('{src,test}/**/*.ts')) {
  // Linking fails, so the module is compiled but never runs.
  const importer = `import { noSuchExport } from ${JSON.stringify(pathToFileURL(path))}`
  await import(`data:text/javascript,${encodeURIComponent(importer)}`).catch(() => {})
}
