// In browsers, this file replaces peer/common-model/masked-gradient-model.ts: see `browser` in package.json.

export { SummingAverager as MaskedGradientModel } from './summing-averager.ts'
