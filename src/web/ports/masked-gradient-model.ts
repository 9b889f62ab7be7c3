// In browsers, this file replaces peer/common-model/masked-gradient-model.ts: see `browser` in package.json.

export { SecureAverager as MaskedGradientModel } from './secure-averager.ts'
