export { SecureAverager as MaskedGradientModel } from './secure-averager.ts'
