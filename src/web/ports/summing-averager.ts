// In browsers, this file replaces exchange/power-sgd/summing-averager.ts: see `browser` in package.json.

export { SecureAverager as SummingAverager } from './secure-averager.ts'
