import { answersOf } from '../data/examples/answers.ts'
import { examplesIn } from '../data/examples/example-batch.ts'
import type { OpenData } from '../data/open-data.ts'

/** The number of training examples whose labels are collected. The examples are in random order. */
const SAMPLE = 1000

/** Answers count as class labels if each occurs at least this often on average. */
const REPEATS = 3

/**
 * The share of the answers that foreign labels must replace to be reported. Where sites only have different classes, a
 * few similar ones get confused.
 */
const MANY = 0.5

export interface PredictedAnswer {
  answer: readonly number[]
  /** For each token of the answer, the model's most probable one, given the right tokens before it. */
  best: readonly number[]
}

export interface ForeignLabels {
  /** The share of the measured answers that foreign labels replace. */
  share: number
  /** Whether some foreign labels differ from this site's only in case, accents or separators. */
  areRespelled: boolean
}

export type LabelCheck = (answers: readonly PredictedAnswer[]) => ForeignLabels | undefined

const plain = (text: string): string =>
  text
    .normalize('NFKD')
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}]/gu, '')

/**
 * Returns a check for sites that name their classes differently. It finds this site's labels that the model mostly
 * replaces with one and the same label that the site never uses. Returns undefined for data without labels.
 */
export function labelCheck({
  examples,
  answers,
  answerText,
  hasLongAnswers,
}: Pick<OpenData, 'examples' | 'answers' | 'answerText' | 'hasLongAnswers'>): LabelCheck | undefined {
  if (!answers || !answerText || hasLongAnswers) return undefined
  const trained = Array.from({ length: Math.min(SAMPLE, examples?.count ?? 0) }, (_, i) => examples!.batch([i]))
  const texts = [...trained, ...answers]
    .flatMap(examplesIn)
    .flatMap(answersOf)
    .map(({ answer }) => answerText(answer))
  const labels = [...new Set(texts)]
  if (REPEATS * labels.length > texts.length) return undefined

  /** Returns what greedy decoding writes up to its first wrong token, if none of this site's labels begins so. */
  const foreignStart = ({ answer, best }: PredictedAnswer): string[] => {
    const begun = answerText(best.slice(0, 1 + answer.findIndex((token, i) => token !== best[i]))).replace(
      /\ufffd+$/,
      '',
    )
    // A model that has not yet learned to stop after a label is merely chatting.
    const isLabel = best.at(-1) === answer.at(-1) || plain(begun) === plain(answerText(answer))
    return isLabel && !labels.some(label => label.startsWith(begun)) ? [begun] : []
  }
  return predicted => {
    const replaced = [...Map.groupBy(predicted, ({ answer }) => answerText(answer))].flatMap(([label, group]) =>
      [...Map.groupBy(group.flatMap(foreignStart), begun => begun)]
        .filter(([, { length }]) => length >= Math.max(2, group.length / 2))
        .map(([begun, { length }]) => ({
          length,
          isTwin: plain(begun) !== '' && plain(label).startsWith(plain(begun)),
        })),
    )
    const share = replaced.reduce((sum, { length }) => sum + length, 0) / predicted.length
    const areRespelled = replaced.some(({ isTwin }) => isTwin)
    return areRespelled || share >= MANY ? { share, areRespelled } : undefined
  }
}
