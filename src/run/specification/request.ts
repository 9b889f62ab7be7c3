// A request is what a user wrote in the file and the flags, without any default. A directory records it, so that the
// same command resumes the stored run however the defaults change.
import { changesBetween } from '../../core/settings/changes.ts'
import { CHOOSERS, keysOf, withSetting } from '../../core/settings/merge.ts'
import type { RunSpecification } from './schema.ts'
import { type Choices, settingAt, withoutChoices } from './unset-keys.ts'

export type Request = Choices['written']

const CHOOSER = new RegExp(`\\.(${CHOOSERS.join('|')})$`)

/** The hashes of the files that a run pins. */
const HASHES = ['base', 'teacher', 'data.tokenizer', 'model', 'averaging'].map(section => `${section}.sha256`)

/** Files are compared by their contents, wherever they lie, and neither a site's answers nor a run's round are settings. */
const NOT_COMPARED =
  /^(data\.(paths|images|labels|hiddenRows|maxSkipped)|(base|teacher|data\.tokenizer|model|averaging)\.(file|module|sha256|bytes|index)|model\.router|round|parent|ancestors|origin)(\.|$)/

/**
 * Counts what a program has changed in a parsed specification as written. Call it before murmur itself completes the
 * specification; a second call does nothing.
 */
export function withRequest(run: RunSpecification): RunSpecification {
  if (!run.choices?.parsed) return run
  const { parsed, ...choices } = run.choices
  const written = changesBetween(parsed, withoutChoices(run))
    // For another kind or algorithm only that key is listed, but its whole section is new.
    .map(({ key }) => key.replace(CHOOSER, ''))
    .reduce((all, key) => withSetting(all, key, settingAt(run, key) ?? null), choices.written)
  return { ...run, choices: { ...choices, written } }
}

/** Returns the request that a specification comes from; undefined for that of a run which has started. */
export function requestOf({ choices }: RunSpecification): Request | undefined {
  if (!choices) return undefined
  return keysOf(choices.written, { withEmpty: true })
    .filter(key => !NOT_COMPARED.test(key))
    .reduce<Request>((request, key) => withSetting(request, key, settingAt(choices.written, key)), {})
}

export const pinsSameFiles = (a: RunSpecification, b: RunSpecification): boolean =>
  HASHES.every(key => settingAt(a, key) === settingAt(b, key))

/** These may change while a run goes on, since they say how experts train, and leave the shared tensors as they are. */
export const OF_EXPERTS = [
  'model.expert',
  'model.expertRate',
  'model.expertDelay',
  'model.skipExpertEvery',
  'model.feedback',
  'model.copyShare',
]

/**
 * Gives a changed request the model of the run that it continues, wherever both leave it to the defaults. Other
 * defaults would give the stored parameters another meaning.
 * @param before the request of that run
 */
export function withModelOf(given: RunSpecification, earlier: RunSpecification, before: Request): RunSpecification {
  const { choices, model, base } = given
  // A user's own loop has no default in its model.
  if (!choices || model.kind === 'external') return given
  if (model.kind !== earlier.model.kind || base?.sha256 !== earlier.base?.sha256) return given
  const isLeft = (key: string): boolean =>
    !NOT_COMPARED.test(key) &&
    !OF_EXPERTS.includes(key) &&
    [choices.written, before].every(request => settingAt(request, key) === undefined)
  return changesBetween(model, earlier.model, 'model')
    .filter(({ key }) => isLeft(key))
    .reduce((run, { key, to }) => withSetting(run, key, to), given)
}
