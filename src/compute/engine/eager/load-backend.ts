import { availableParallelism } from 'node:os'
import { MurmurError } from '../../../core/errors.ts'
import type { EagerBackend } from '../engine.ts'

/** A backend that is registered in this thread, so that tfjs can switch to it synchronously. */
export interface LoadedBackend {
  /** tfjs's own name for it. */
  registered: string
  threads: number
  /** The device, if the backend supports several. */
  device?: 'gpu' | 'cpu'
}

const loaders: Readonly<Record<EagerBackend, () => Promise<LoadedBackend>>> = {
  async tensorflow() {
    const { loadTensorflow } = await import('./tensorflow.ts')
    const { gpu } = await loadTensorflow()
    // The size of TensorFlow's own thread pool; tfjs has no setting for it.
    return { registered: 'tensorflow', threads: availableParallelism(), device: gpu ? 'gpu' : 'cpu' }
  },
  async javascript() {
    const { loadJavascript } = await import('./javascript.ts')
    await loadJavascript()
    return { registered: 'cpu', threads: 1 }
  },
}

/**
 * Registers a backend of tfjs in this thread.
 * @throws MurmurError `BACKEND_UNAVAILABLE`
 */
export async function loadBackend(backend: EagerBackend): Promise<LoadedBackend> {
  try {
    return await loaders[backend]()
  } catch (cause) {
    if (cause instanceof MurmurError) throw cause
    throw new MurmurError({
      code: 'BACKEND_UNAVAILABLE',
      message: `tfjs's ${backend} backend does not load (${(cause as Error).message.split('\n')[0]}): see \`murmur doctor\``,
      details: { backend },
      cause,
    })
  }
}
