import { MurmurError } from '../../core/errors.ts'

/** A page refuses split runs before it opens a trainer, so it need not load their code. */
export function requirePlainCompute(): never {
  throw new MurmurError({ code: 'BACKEND_UNAVAILABLE', message: 'A browser cannot host a stage or a slice' })
}

export const partTrainer = (): never => requirePlainCompute()
