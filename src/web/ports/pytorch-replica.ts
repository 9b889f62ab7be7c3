import { MurmurError } from '../../core/errors.ts'

/** A page cannot start Python. */
export async function pytorchFor(): Promise<undefined> {
  return undefined
}

export async function pytorchReplica(): Promise<never> {
  throw new MurmurError({ code: 'BACKEND_UNAVAILABLE', message: 'A browser cannot compute with PyTorch' })
}

export const startEarlyWorker = (): Promise<never> => pytorchReplica()

export async function dropEarlyWorker(): Promise<void> {}
