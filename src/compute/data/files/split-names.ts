import { ambiguousData, fieldFlag, listSome } from './invalid-data.ts'

export type Split = 'train' | 'validation' | 'test'

/** A split of a data set. `other` is one without a known name, such as `unsupervised`. */
export type SplitName = Split | 'other'

/** The words by which `datasets` recognises splits. */
const WORDS: readonly (readonly [Split, string])[] = [
  ['train', 'train|training'],
  ['validation', 'validation|valid|val|dev'],
  ['test', 'test|testing|eval|evaluation'],
]
const patterns = (around: (words: string) => string): (readonly [Split, RegExp])[] =>
  WORDS.map(([split, words]) => [split, new RegExp(around(`(${words})([-_ ]?(set|data))?`), 'i')])
const WHOLE_NAME = patterns(words => `^${words}([-_ \\d]|of)*(\\.|$)`)
const SPLIT_OF_NAME = patterns(words => `(^|[-._ \\d])${words}([-._ \\d]|$)`)

/** Matches the edges of a split's word in camel case. It ignores `dev` and `eval`: DevOps and HumanEval are topics. */
const IN_CAMEL_CASE =
  /(?<=[a-z])(?=Train|Test|Valid|H[eo]ld)|(?<=[Tt](?:rain|est)(?:ing)?|[Vv]alidation|ld[Oo]ut)(?=[A-Z])/g

/** Respells names such as `qaTest`, `Tickets (test)` and `Holdout` in the words that `datasets` recognises. */
const respelled = (name: string): string =>
  name
    .replaceAll(IN_CAMEL_CASE, ' ')
    .replaceAll(/[()[\]]/g, ' ')
    .replaceAll(/h[eo]ld[-_ ]?out/gi, 'test')
    .replaceAll(/validate/gi, 'validation')

interface Matching {
  /** Whether to match only a name that cannot be a topic, as `training_requests` can. */
  isWhole?: boolean
}

/**
 * Returns the split that a name means, if any. @param name a file's name with its folders, a sheet's name, or a cell
 */
export function splitOfName(name: string, { isWhole }: Matching = {}): Split | undefined {
  const parts = respelled(name).split('/').toReversed()
  const forms = isWhole ? [WHOLE_NAME] : [WHOLE_NAME, SPLIT_OF_NAME]
  return forms.flatMap(form => parts.flatMap(part => form.filter(([, pattern]) => pattern.test(part))))[0]?.[0]
}

export const isHeldOut = (part: SplitName | undefined): boolean => part === 'validation' || part === 'test'

export const isTrainingSplit = (name: string): boolean => splitOfName(name, { isWhole: true }) === 'train'

/** Removes the split's word from a name, so that `tickets.csv` and `tickets_test.csv` become equal. */
export const withoutSplit = (name: string): string =>
  SPLIT_OF_NAME.reduce((rest, [, pattern]) => rest.replace(pattern, ''), respelled(name).replaceAll('/', '/ '))
    .replaceAll(/[-._ ]/g, '')
    .toLowerCase()

/** Terms in which the word names no split. Any other name may be one: nothing tells `support_test` from a topic. */
const TOPIC =
  /(^|[-._ /])((blood|urine|allergy|pregnancy|hearing|driving|unit|stress)[-_ ]?test(ing)?|(strength|weight|circuit)[-_ ]?training)\.[^/]*$/i

const isTopic = (name: string): boolean => TOPIC.test(`${name}.`)

/** Whether a name is that of training data, such as `train_cleaned`, and not a topic. */
export const isTrainingName = (name: string): boolean => splitOfName(name) === 'train' && !isTopic(name)

/** Whether a name hints at held-out data, as `mytest` and `qaEval` do, but not `latest` or `retrieval`. */
export const hintsAtHeldOut = (name: string): boolean =>
  !splitOfName(name) && /(?<!la|con|pro|grea)test|(?<!in)valid|(?<!ri|di)eval/i.test(name)

export interface SplitSettings {
  fields?: { split?: string | undefined } | undefined
}

/**
 * Whether the files of a folder, or the sheets or lists of a file, are splits rather than topics. They are if each is named just as one,
 * or differs only in that word from another, as `qa_train` does from `qa_test`.
 * @throws MurmurError `DATA_INVALID` if only some are, or if test data might be trained on
 */
export function areSplits(names: readonly string[], path: string, { fields }: SplitSettings): boolean {
  if (fields?.split === 'none') return false
  if (fields?.split === 'names') return true
  const parsed = names.map(name => {
    const plain = name.replace(/-\d+-of-\d+[^/]*$|\.(jsonl?|[ct]sv|parquet|xlsx|txt)(\.\w+)?$/i, '')
    const stem = withoutSplit(plain).replaceAll(/\d/g, '')
    return { name, stem, split: splitOfName(name), isWhole: splitOfName(plain, { isWhole: true }) !== undefined }
  })
  const ofStem = new Map<string, Set<Split | undefined>>()
  for (const { stem, split } of parsed) ofStem.set(stem, (ofStem.get(stem) ?? new Set()).add(split))
  const isPaired = (stem: string): boolean => [...ofStem.get(stem)!].filter(Boolean).length > 1
  const unclear = parsed.filter(({ stem, split, isWhole }) => !isWhole && !(split && isPaired(stem)))
  const held = parsed.filter(({ split }) => isHeldOut(split))
  if (unclear.length === 0) return true
  const hasHint = unclear.length < parsed.length || held.some(({ stem }) => ofStem.get(stem)!.size > 1)
  const doubtful = (hasHint ? held[0]?.name : undefined) ?? mayBeHeldOut(names)
  if (doubtful === undefined) return false
  const shown = listSome([...new Set([doubtful, unclear[0]!.name, ...names])])
  throw ambiguousData(
    { path },
    `${shown} may be splits or topics. To train only on the training split, pass ${fieldFlag('split', 'names')}; to use them all, ${fieldFlag('split', 'none')}`,
  )
}

/** A name that may be that of test or validation data for the others. */
function mayBeHeldOut(names: readonly string[]): string | undefined {
  const held = names.filter(name => isHeldOut(splitOfName(name)))
  if (held.length === names.length) return undefined
  const hasTraining = names.some(isTrainingName)
  return held.find(name => hasTraining || !isTopic(name)) ?? (hasTraining ? names.find(hintsAtHeldOut) : undefined)
}

/** Whether all names are those of test or validation data, so that there is no training split to tell them from. */
export const areHeldOut = (names: readonly string[]): boolean =>
  names.every(name => isHeldOut(splitOfName(name)) && !isTopic(name))

export const isSplitColumn = (name: string): boolean => /^(data(set)?[-_ ]?)?split([-_ ]?name)?$/i.test(name.trim())

/**
 * Whether a column may name splits. Those not called `split` hold topics or sources just as often, so values decide.
 */
export const mayBeSplitColumn = (name: string): boolean =>
  isSplitColumn(name) || /^((data|sub)[-_ ]?set|set|partition|fold|usage)$/i.test(name.trim())
