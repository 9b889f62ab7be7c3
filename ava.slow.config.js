import config from './ava.config.js'
import quick from './ava.quick.config.js'

const elsewhere = [...quick.files, 'test/alone/**', 'test/reference/**']

/** `npm run test:slow`: whatever no other script runs, so that no new folder is forgotten. */
export default { ...quick, files: [...config.files, ...elsewhere.map(pattern => `!${pattern}`)] }
