import type { EagerBackend, Engine } from '../../compute/engine/engine.ts'
import { MurmurError } from '../../core/errors.ts'

/**
 * Refuses eager backends. Browsers run only traced graphs: tfjs's own backends are many times slower, and a further
 * download.
 */
export async function eagerEngine(backend: EagerBackend): Promise<Engine> {
  throw new MurmurError({
    code: 'BACKEND_UNAVAILABLE',
    message: `Expected one of the backends cpu and webgpu in a browser, got ${backend}`,
    details: { backend },
  })
}
