import { MurmurError } from './errors.ts'

/** Whether this is the CLI in the Python wheel, where PyTorch computes. Set by python/bundle-cli.ts. */
export const isWheel: boolean = (globalThis as { MURMUR_WHEEL?: boolean }).MURMUR_WHEEL === true

const ENGINE_REMEDY = 'run it with `npx murmur` in a clone of the repository, after `npm ci`'

/**
 * Refuses a feature that needs the built-in engine, where that is left out.
 * @throws MurmurError `BACKEND_UNAVAILABLE` in the Python wheel
 */
export function requireEngine(feature = 'This command'): void {
  if (!isWheel) return
  throw new MurmurError({
    code: 'BACKEND_UNAVAILABLE',
    message: `${feature} needs ONNX Runtime, which the Python package leaves out: ${ENGINE_REMEDY}`,
  })
}
