import { parseArgs } from 'node:util'
import { processFolder } from '../support/tiny-text.ts'
import { fuzz } from './fuzz.ts'

/** `npm run fuzz`: see docs/reference/security.md. */
const { values } = parseArgs({
  options: {
    messages: { type: 'string', default: '100000' },
    seed: { type: 'string', default: '1' },
    only: { type: 'string' },
  },
})
const begun = performance.now()
await fuzz({
  messages: Number(values.messages),
  seed: values.seed,
  only: values.only,
  folder: processFolder(),
  onProgress: (messages, what) => {
    const seconds = ((performance.now() - begun) / 1000).toFixed(0)
    const { rss, heapUsed } = process.memoryUsage()
    const memory = `${(rss / 2 ** 20).toFixed(0)} MB resident, ${(heapUsed / 2 ** 20).toFixed(0)} MB of it heap`
    process.stdout.write(`${messages} messages, ${seconds} s, ${memory}: ${what}\n`)
  },
})
process.stdout.write('No crash, no hang, and nothing believed that cannot be\n')
