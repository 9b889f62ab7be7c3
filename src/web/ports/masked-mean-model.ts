export { SecureAverager as MaskedMeanModel } from './secure-averager.ts'
