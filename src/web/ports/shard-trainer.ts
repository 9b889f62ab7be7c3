import { MurmurError } from '../../core/errors.ts'

/** Stands in for the code of split runs, which a page refuses before it opens a trainer, and so need not load. */
export function requirePlainCompute(): never {
  throw new MurmurError({ code: 'BACKEND_UNAVAILABLE', message: 'A browser cannot host a stage or a slice' })
}

export const shardTrainer = (): never => requirePlainCompute()
