import { globSync } from 'node:fs'
import config from './ava.config.js'

const files = globSync(['test/{unit,compliance}/**/*.test.ts', 'test/e2e/swarm.test.ts'], {
  cwd: import.meta.dirname,
})

/** `npm test` needs no network, Python or browser. That rules out WebGPU, whose software driver comes with Chromium. */
export default { ...config, files: files.filter(file => !file.includes('webgpu')) }
