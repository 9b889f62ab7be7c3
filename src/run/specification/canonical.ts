import { MurmurError } from '../../core/errors.ts'
import { parseJson } from '../../core/parse-json.ts'
import { requireVersion } from '../../core/stored-formats.ts'
import { frozenModels } from './frozen-models.ts'
import { canonicalSpecification } from './run-id.ts'
import { isSettled, MAXIMUM_BYTES, type RunSpecification } from './schema.ts'
import { checkStored } from './stored.ts'
import { settingAt } from './unset-keys.ts'

/**
 * Reads a canonical specification from another peer or a checkpoint. A caller that knows the run's id must still
 * compare it with `runId` of the result.
 * @param what the text's name in messages
 * @throws MurmurError `MESSAGE_INVALID` when it is too long, not canonical or not valid here
 */
export function parseCanonical(text: string, what = 'the received run specification'): RunSpecification {
  const invalid = (problem: string): MurmurError => unusable(what, problem)
  if (new TextEncoder().encode(text).length > MAXIMUM_BYTES) throw invalid(`it is longer than ${MAXIMUM_BYTES} bytes`)
  const value = parseJson(text)
  if (value === undefined) throw invalid('it is not JSON')
  requireVersion('specification', what, settingAt(value, 'version'))
  const result = checkStored(value)
  if ('problems' in result)
    throw invalid(`${result.problems[0]!.message}; another version of murmur may have written it`)
  // Defaults filled in here might differ from the sender's.
  if (!result.isComplete || canonicalSpecification(result.specification) !== text) {
    throw invalid('it is not in canonical form; another version of murmur may have written it')
  }
  // The first peer of a run fills in the hashes. Without them any file of this machine would do.
  const { model, data } = result.specification
  if (model.kind === 'module' && model.sha256 === '') throw invalid('the SHA-256 of its model is missing')
  if (data.kind === 'text' && data.tokenizer.kind === 'file' && data.tokenizer.sha256 === '') {
    throw invalid('the SHA-256 of its tokenizer is missing')
  }
  for (const { key, file } of frozenModels(result.specification)) {
    if (file.sha256 === '' || file.bytes === 0) throw invalid(`the SHA-256 or the size of its ${key} is missing`)
  }
  if (model.kind === 'gpt' && model.router === '') throw invalid('the SHA-256 of its router is missing')
  if (!isSettled(result.specification)) throw invalid('its number of steps or its context is missing')
  return result.specification
}

function unusable(what: string, problem: string): MurmurError {
  return new MurmurError({
    code: 'MESSAGE_INVALID',
    message: `Could not use ${what}: ${problem}`,
    details: { problem },
  })
}
