import { MurmurError } from '../../core/errors.ts'

class Refused {
  constructor() {
    throw new MurmurError({ code: 'USAGE', message: 'Browsers do not support secure aggregation or PowerSGD' })
  }
}

/** Browsers are refused by such runs, so they need not load the sums. */
export const SecureAverager = Refused as new () => never
