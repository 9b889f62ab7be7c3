import { answersOf } from '../data/examples/answers.ts'
import { examplesIn } from '../data/examples/example-batch.ts'
import type { OpenData } from '../data/open-data.ts'

/** Training examples whose labels are collected. They are in random order. */
const SAMPLE = 1000

/** Answers are labels if each occurs so often on average. */
const REPEATS = 3

/** Share of the answers that other words must replace. Where sites only have different classes, a few similar ones get confused. */
const MANY = 0.5

export interface PredictedAnswer {
  answer: readonly number[]
  /** The most probable token in place of each, given the right ones before it. */
  best: readonly number[]
}

export interface ForeignLabels {
  /** Of the measured answers. */
  share: number
  /** Whether some differ from this site's only in case, accents or separators. */
  areRespelled: boolean
}

export type LabelCheck = (answers: readonly PredictedAnswer[]) => ForeignLabels | undefined

const plain = (text: string): string =>
  text
    .normalize('NFKD')
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}]/gu, '')

/** Finds labels that the model mostly replaces with one and the same that the site lacks. Undefined for data without labels. */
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

  /** What greedy decoding writes up to its first wrong token, if no label begins so. */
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
