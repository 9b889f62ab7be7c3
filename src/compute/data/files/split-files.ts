import type { CorpusDocument, SkippedFile } from '../documents/corpus-document.ts'
import type { DataFile } from './data-file.ts'
import { ambiguousData, fieldFlag, listSome } from './invalid-data.ts'
import type { RecordSchema } from './record-schema.ts'
import {
  areHeldOut,
  areSplits,
  hintsAtHeldOut,
  isHeldOut,
  isTrainingName,
  isTrainingSplit,
  type Split,
  type SplitName,
  type SplitSettings,
  splitOfName,
  withoutSplit,
} from './split-names.ts'

type Candidate = CorpusDocument & { format: string; schema?: RecordSchema }

export interface SplitFiles<File> {
  files: File[]
  validation: File[]
  skipped: SkippedFile[]
  warnings: string[]
}

/**
 * The files of a data set that serve a purpose. A file that the user named is always among them.
 * @param needsValidation whether a validation split is wanted beside them
 * @throws MurmurError `DATA_INVALID` if held-out examples might be trained on by mistake; see `areSplits`
 */
export function splitFiles<File extends Candidate>(
  all: readonly File[],
  purpose: Split,
  needsValidation: boolean,
  settings: SplitSettings,
): SplitFiles<File> {
  const splits = settledSplits(all, settings)
  const found = (split: Split): File[] => all.filter(file => !file.isNamed && splits.get(file) === split)
  const order: Split[] = purpose === 'test' ? ['test', 'validation'] : [purpose]
  const wanted = order.find(split => all.some(file => splits.get(file) === split))
  const files = all.filter(file => file.isNamed || wanted === undefined || splits.get(file) === wanted)
  if (purpose === 'train' && !wanted) requireNamed(files)
  if (purpose === 'train' && settings.fields?.split !== 'none') refuseMixed(files)
  const validation = needsValidation && wanted ? found('validation') : []
  const used = new Set([...files, ...validation])
  const mayBeHeldOut = (file: File): boolean =>
    splits.get(file) !== 'train' || (!file.isNamed && file.format !== 'text' && isHeldOut(splitOfName(file.name)))
  const misused = purpose === 'train' && settings.fields?.split !== 'none' ? files.filter(mayBeHeldOut) : []
  const listed = (some: readonly File[]): string => listSome(some.map(({ path }) => path))
  return {
    files,
    validation,
    skipped: all
      .filter(file => !used.has(file))
      .map(file => ({
        path: file.path,
        reason:
          splits.get(file) === 'other' ? 'not in the training split; name it to use it' : `${splits.get(file)} split`,
      })),
    warnings: [
      ...(validation.length > 0 ? [`Used for validation, not for training: ${listed(validation)}`] : []),
      ...(misused.length > 0 ? [`Used for training, though named as test or validation data: ${listed(misused)}`] : []),
    ],
  }
}

function settledSplits(all: readonly Candidate[], settings: SplitSettings): Map<Candidate, SplitName> {
  const splits = splitsOf(all)
  for (const file of besideTraining(all)) splits.set(file, 'other')
  const hasCode = all.some(isCode)
  for (const [folder, group] of byFolder(all)) {
    const names = group.map(({ name }) => name)
    for (const [file, part] of suspects(group, hasCode)) splits.set(file, part)
    if (areHeldOut(names) && settings.fields?.split !== 'none') continue
    if (group.some(file => splits.get(file) !== 'train') && !areSplits(names, folder, settings))
      for (const file of group) splits.set(file, 'train')
  }
  return splits
}

/** The files that are held out if the names in their folder are those of splits. Books have any word in their titles. */
function suspects(group: readonly Candidate[], hasCode: boolean): [Candidate, SplitName][] {
  const hasTraining = group.some(({ name }) => isTrainingName(name))
  return group.flatMap((file): [Candidate, SplitName][] => {
    const isText = file.format === 'text'
    if (isText && hasCode) return []
    const split = splitOfName(file.name, { isWhole: isText })
    if (isHeldOut(split)) return [[file, split!]]
    return !isText && hasTraining && hintsAtHeldOut(file.name) ? [[file, 'other']] : []
  })
}

/**
 * Refuses examples that are all named as held out. Documents are left to `refuseHeldOut`, because `evaluate` opens a
 * folder of them as training does.
 * @param files files of which none is training data by its name
 */
function requireNamed(files: readonly Candidate[]): void {
  const found = files.find(({ isNamed, schema }) => !isNamed && holdsExamples(schema))
  if (!found) return
  throw ambiguousData(
    { path: found.path },
    `is named as test or validation data, and there is no training split. To train on it, pass ${fieldFlag('split', 'none')}`,
  )
}

/**
 * Refuses a test file among other named files. A shell expands `data/*.jsonl` to every split, so it may not be meant.
 */
function refuseMixed(files: readonly Candidate[]): void {
  const held = files.filter(({ name, isNamed, schema }) => isNamed && holdsExamples(schema) && areHeldOut([name]))
  if (held.length === 0 || held.length === files.length) return
  throw ambiguousData(
    { path: held[0]!.path },
    `is named as test or validation data. To keep it out of training, leave it out of the paths; to train on it, pass ${fieldFlag('split', 'none')}`,
  )
}

/**
 * Refuses to train on held-out data. Call it only at the start of training: `evaluate` and `murmur data` read the same
 * files, and may be given a test file.
 * @param files the files that would be trained on
 * @throws MurmurError `DATA_INVALID` if one is test or validation data, by its name or by all its rows
 */
export function refuseHeldOut(files: readonly DataFile[], settings: SplitSettings): void {
  if (settings.fields?.split === 'none') return
  const hasCode = files.some(isCode)
  const held = files.filter(isData).find(({ name, format, splits }) => {
    if (splits) return !(splits.train || splits.other)
    return format === 'text' ? !hasCode && isHeldOutText(name) : areHeldOut([name])
  })
  if (!held) return
  throw ambiguousData(
    { path: held.path },
    `is ${held.splits ? 'marked' : 'named'} as test or validation data. To train on it, pass ${fieldFlag('split', 'none')}`,
  )
}

/** Whether a text file is named like `test.txt` or `wiki.valid.txt`. A book whose title has the word is not. */
const isHeldOutText = (name: string): boolean => isHeldOut(splitOfName(name.replaceAll('.', '/'), { isWhole: true }))

const holdsExamples = (schema: RecordSchema | undefined): boolean => schema !== undefined && !schema.columns.text

const isData = ({ format, name }: Candidate): boolean => format !== 'text' || /\.(txt|raw|tokens)(\.\w+)?$/i.test(name)

const isCode = (file: Candidate): boolean => !isData(file) && !/\.md$/i.test(file.name)

/** The data in each folder or glob that the user named. */
const byFolder = (files: readonly Candidate[]): Map<string, Candidate[]> =>
  Map.groupBy(
    files.filter(file => !file.isNamed && isData(file)),
    ({ path, name }) => path.slice(0, -name.length),
  )

/** The files of no split in each folder or glob that has a training split. Among plain texts, a train is often just a train. */
function besideTraining(files: readonly Candidate[]): Candidate[] {
  return [...byFolder(files).values()].flatMap(group => {
    const hasHeldOut = group.some(({ name }) => isHeldOut(splitOfName(name)))
    const hasTraining = group.some(({ name, format }) =>
      format === 'text'
        ? hasHeldOut && isTrainingSplit(name)
        : isTrainingSplit(name) || (hasHeldOut && splitOfName(name) === 'train'),
    )
    return hasTraining ? group.filter(({ name }) => !splitOfName(name)) : []
  })
}

/**
 * Finds each file's split by its name. blood_test.csv is a split only beside a training split or blood.csv, and the
 * tests in a corpus of source code never are.
 */
function splitsOf(files: readonly Candidate[]): Map<Candidate, SplitName> {
  const hasTrain = files.some(file => isData(file) && splitOfName(file.name) === 'train')
  const plain = files.filter(({ name, format }) => format !== 'text' && !splitOfName(name))
  const stems = new Set(plain.map(({ name }) => withoutSplit(name)))
  const splitOf = (file: Candidate): Split | undefined => {
    if (hasTrain ? !isData(file) : file.format === 'text') return undefined
    return splitOfName(file.name, { isWhole: !hasTrain && !stems.has(withoutSplit(file.name)) })
  }
  return new Map(files.map(file => [file, splitOf(file) ?? 'train']))
}
