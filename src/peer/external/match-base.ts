import { basename } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { parseHubName } from '../../pretrained/hub/hub-name.ts'

/** What publishers append to the name of a quantized copy. */
const QUANTIZED = /([.-](i?q\d\w*|b?f\d\d|gguf|unsloth|bnb|awq|gptq|int\d|\d-?bit|fp\d+))+$/

const stem = (name: string): string =>
  basename(name.replace(/@[^:]*/, '').replace(/:(?!.*\.gguf$)[^/\\]*$/, ''))
    .toLowerCase()
    .replace(/^.*:/, '')
    .replace(QUANTIZED, '')

/**
 * Compares a loop's base with the run's. A built-in peer may hold a quantized file of the same model, so only names can
 * be compared. Two models on the Hub are what their names say, but a folder may be called anything.
 * @returns a warning, if the names differ and one is no Hub name
 * @throws MurmurError `MODEL_MISMATCH` for another model on the Hub
 */
export function matchBase(run: string, own: string): string | undefined {
  if (stem(own) === stem(run)) return undefined
  const found = `The run fine-tunes ${run} and this peer ${own}`
  const name = parseHubName(run)
  if (!name || !parseHubName(own)) return `${found}: unless these are one model, averaging harms the adapter`
  // A GGUF file's name may differ from its repository's.
  if (stem(own) === stem(name.repository)) return undefined
  const message = `${found}, which would harm the adapter at every site. Load the run's base, or if they are one model, set model.config.name_or_path = "${name.repository}" before joining`
  throw new MurmurError({ code: 'MODEL_MISMATCH', message, details: { expected: run, found: own } })
}
