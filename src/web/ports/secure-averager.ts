import { MurmurError } from '../../core/errors.ts'

class Refused {
  constructor() {
    throw new MurmurError({ code: 'USAGE', message: 'Browsers do not support secure aggregation' })
  }
}

/** Browsers are refused by secure runs, so they need not load the masking. */
export const SecureAverager = Refused as new () => never
