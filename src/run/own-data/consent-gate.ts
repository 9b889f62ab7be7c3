import type { DistinctDetail } from '../../compute/data/personal/distinct-details.ts'
import { detailCountText } from '../../core/events/personal-details.ts'
import { isWider, type SharedWith } from '../../core/model/audience.ts'
import type { Question } from '../../core/question.ts'

// Every way into a run gathers what it is about to expose, and asks here. This file touches nothing, so pages use it too.

/** The ways in which a run shows a site's data to others than invited sites, or shows them more than updates. */
const WAYS = {
  stage: "The hosts of the other stages receive this site's activations, from which they can recover its text.",
  slice: "The hosts of the other slices receive this site's activations, from which they can recover its text.",
  public:
    "The run is public: anyone who reaches a peer gets this site's updates, and a model that can repeat its data.",
}

export type Way = keyof typeof WAYS

export interface ExposedModel {
  /** What the user calls it, such as its path. */
  name: string
  /** The audience that it has had so far. */
  sharedWith: SharedWith
  /** Identifies a model file that each start names again, so that the answer about it can be remembered. */
  hash?: string
  /** Whether `--start-over` would leave it at home. */
  isOptional?: boolean
}

/** What a start is about to let out. */
export interface Exposure {
  /** Who gets it. */
  audience: Exclude<SharedWith, 'nobody'>
  /** The details in the site's files that no placeholder replaces. A model can repeat them. */
  inFiles?: readonly DistinctDetail[]
  /** The details in the run's settings, which travel as they are written. */
  inSettings?: readonly DistinctDetail[]
  models?: readonly ExposedModel[]
  /** The ways to which the site's terms do not agree yet. */
  ways?: readonly Way[]
}

/** What the user says with this start. Each answer covers what this start exposes, and nothing that comes later. */
export interface Answers {
  /**
   * Whether the personal details that files and settings hold now may leave as they are.
   * @default whether `reading.redaction.replace` is false
   */
  keepsDetails?: boolean | undefined
  /** Whether the run's settings may be sent with their personal details. @default false: that is a question */
  shareSettings?: boolean | undefined
  /** Whether a model may go to a wider audience than it had. @default false: that is a question */
  shareModel?: boolean | undefined
  /** Whether stages, slices or a public run may expose this site's data. @default false: that is a question */
  acceptExposure?: boolean | undefined
}

export interface Allowed extends Answers {
  /** Whether the user has agreed to one of `itemsOf` at an earlier start. */
  wasAgreed?(item: string): boolean
}

const fileItem = ({ hash }: DistinctDetail): string => `file ${hash}`
const settingItem = ({ hash }: DistinctDetail): string => `setting ${hash}`
const modelItem = ({ hash }: ExposedModel, audience: SharedWith): string => `model ${hash} ${audience}`

/** Returns what a directory must remember of an exposure, so that the same one causes no question again. */
export const itemsOf = ({ audience, inFiles = [], inSettings = [], models = [] }: Exposure): string[] => [
  ...inFiles.map(fileItem),
  ...inSettings.map(settingItem),
  ...models.filter(({ hash }) => hash).map(model => modelItem(model, audience)),
]

/** Compares what a start would expose with what the user has allowed. @returns every question that is still open */
export function openQuestions(exposure: Exposure, allowed: Allowed): Question[] {
  const { audience, inFiles = [], inSettings = [], models = [], ways = [] } = exposure
  const { keepsDetails, shareSettings, shareModel, acceptExposure, wasAgreed = () => false } = allowed
  const files = keepsDetails ? [] : inFiles.filter(each => !wasAgreed(fileItem(each)))
  const settings = keepsDetails || shareSettings ? [] : inSettings.filter(each => !wasAgreed(settingItem(each)))
  const widened = models.filter(each => isWider(audience, each.sharedWith) && !wasAgreed(modelItem(each, audience)))
  return [
    files.length > 0 && {
      situation: `This site's data holds ${files.length < inFiles.length ? 'new ' : ''}personal details: ${listed(files)}. The model can repeat them to every site that gets it.`,
      question: 'Train on placeholders instead?',
      flag: '--redact',
      otherwise: '--no-redact',
    },
    settings.length > 0 && {
      situation: `The run's settings hold personal details: ${listed(settings)}. Every site receives them as they are written, also with --redact.`,
      question: 'Send them all the same?',
      flag: '--share-settings',
    },
    widened.length > 0 && !shareModel && modelQuestion(widened, audience),
    ways.length > 0 &&
      !acceptExposure && {
        situation: `${ways.map(each => WAYS[each]).join(' ')} Nothing of this site's data was sent.`,
        question: 'Take part all the same?',
        flag: '--accept-exposure',
      },
  ].filter(each => each !== false)
}

function modelQuestion(models: readonly ExposedModel[], audience: SharedWith): Question {
  const histories = models.map(
    ({ name, sharedWith }) =>
      `The model in ${name} was trained ${sharedWith === 'nobody' ? 'alone' : 'in a private run'}, and can repeat its data.`,
  )
  const situation = `${[...new Set(histories)].join(' ')} ${audience === 'anyone' ? 'Anyone who reaches a peer' : 'The other sites'} would get it.`
  return models.every(({ isOptional }) => isOptional)
    ? {
        situation,
        question: 'Begin afresh, and keep that model at home?',
        flag: '--start-over',
        otherwise: '--share-model',
      }
    : { situation, question: 'Share this model?', flag: '--share-model' }
}

/** Words details by kind, the commonest first, and without their values. */
function listed(details: readonly DistinctDetail[]): string {
  const kinds = Array.from(
    Map.groupBy(details, ({ kind }) => kind),
    ([kind, all]) => ({ kind, place: all[0]!.place, count: all.reduce((sum, { count }) => sum + count, 0) }),
  )
  return kinds
    .sort((a, b) => b.count - a.count)
    .map(({ kind, count, place }) => `${detailCountText(kind, count)} (first: ${place})`)
    .join(', ')
}
