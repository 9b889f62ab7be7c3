import { MurmurError, messageOf } from '../../core/errors.ts'
import type { BackendName, Precision } from '../engine/engine.ts'

/**
 * Runs a trial step while another backend can still take over. Shaders compile, cuDNN loads and device memory is allocated only when a
 * graph first runs, so a GPU that opened it may yet fail.
 * @throws MurmurError `BACKEND_UNAVAILABLE`
 */
export async function rehearse<T>(backend: BackendName, precision: Precision, step: () => Promise<T>): Promise<T> {
  try {
    return await step()
  } catch (cause) {
    if (cause instanceof MurmurError) throw cause
    const half = precision === 'mixed' ? ' or lacks float16, which mixed precision needs' : ''
    throw new MurmurError({
      code: 'BACKEND_UNAVAILABLE',
      message: `The device of ${backend} cannot run this model${half}: ${messageOf(cause).split('\n')[0]}`,
      details: { backend, precision },
      cause,
    })
  }
}
