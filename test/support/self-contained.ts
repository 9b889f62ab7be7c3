import { join } from 'node:path'
import test from 'ava'

/**
 * Loaded before every test file. Except for the references, no result may depend on the Hub, or on a PyTorch that this machine happens
 * to have.
 */
if (!test.meta.file.includes('/test/reference/'))
  Object.assign(process.env, { HF_HUB_OFFLINE: '1', MURMUR_PYTHON: join(import.meta.dirname, '../../no-python') })
