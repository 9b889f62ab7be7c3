// In browsers, this file replaces peer/common-model/masked-mean-model.ts: see `browser` in package.json.

export { SecureAverager as MaskedMeanModel } from './secure-averager.ts'
