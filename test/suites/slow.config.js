import config, { SELF_CONTAINED } from '../../ava.config.js'
import { quickFiles } from '../support/quick-files.ts'
import stress from './stress.config.js'

const elsewhere = [...quickFiles, ...stress.files, 'test/alone/**', 'test/reference/**']

/** `npm run test:slow`: whatever no other script runs, so that no new folder is forgotten. */
export default {
  ...config,
  environmentVariables: { ...config.environmentVariables, ...SELF_CONTAINED },
  files: [...config.files, ...elsewhere.map(pattern => `!${pattern}`)],
}
