export { SecureAverager as SummingAverager } from './secure-averager.ts'
