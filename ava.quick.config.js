import { globSync } from 'node:fs'
import config from './ava.config.js'

const files = globSync(
  ['test/{unit,compliance}/**/*.test.ts', 'test/docs/{links,syntax}.test.ts', 'test/e2e/swarm.test.ts'],
  {
    cwd: import.meta.dirname,
  },
)

/** `npm test` needs no network, Python or browser. That rules out WebGPU, whose software driver comes with Chromium. */
export default {
  ...config,
  environmentVariables: { ...config.environmentVariables, HF_HUB_OFFLINE: '1' },
  files: files.filter(file => !file.includes('webgpu')),
}
