import { registerHooks } from 'node:module'
import { requireEngine } from '../../core/distribution.ts'

/**
 * Imports a module from tfjs-core's folder `dist`. These modules import one another without file extensions, which only
 * bundlers resolve, so a hook resolves them while they load. It also names their format, which Node would find out by
 * compiling hundreds of files twice. This loads second copies of modules of tfjs-core. Its engine, registries and Tensor
 * class are global, so the copies share them.
 */
export async function importTfjs(path: string): Promise<void> {
  requireEngine()
  const hooks = registerHooks({
    resolve: (specifier, context, next) => {
      const { parentURL } = context
      if (!specifier.startsWith('.') || !parentURL?.includes('/@tensorflow/tfjs-core/dist/'))
        return next(specifier, context)
      const file = specifier.endsWith('.js') ? specifier : `${specifier}.js`
      return { url: new URL(file, parentURL).href, format: 'module', shortCircuit: true }
    },
  })
  try {
    await import(`@tensorflow/tfjs-core/dist/${path}`)
  } finally {
    hooks.deregister()
  }
}
