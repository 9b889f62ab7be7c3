// In browsers, this file replaces exchange/power-sgd/summing-averager.ts: see `browser` in package.json.

import { MurmurError } from '../../core/errors.ts'

class Refused {
  constructor() {
    throw new MurmurError({ code: 'USAGE', message: 'Browsers do not support secure aggregation or PowerSGD' })
  }
}

/** Secure runs refuse browsers, so a page need not load the code for sums. */
export const SummingAverager = Refused as new () => never
