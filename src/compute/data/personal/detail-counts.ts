import { describePlace, type Place, withoutEscapes } from '../files/invalid-data.ts'

const MOST_PLACES = 100

/** The details of one kind, without their values. */
export interface DetailCount {
  kind: string
  count: number
  /** How many answers hold at least one such detail. Absent if none does. */
  answers?: number
  /** The file and line of the first few details. */
  places: string[]
}

interface CountedDetail {
  kind: string
  marksAnswer?: boolean
}

export function countDetail(counts: DetailCount[], { kind, marksAnswer }: CountedDetail, place: Place): void {
  const own = counts.find(each => each.kind === kind) ?? { kind, count: 0, places: [] }
  if (own.count++ === 0) counts.push(own)
  if (marksAnswer) own.answers = (own.answers ?? 0) + 1
  const text = own.places.length < MOST_PLACES && withoutEscapes(describePlace(place))
  if (text && text !== own.places.at(-1)) own.places.push(text)
}

/** Adds up counts by kind, and lists the commonest kind first. */
export const sumDetails = (...parts: (readonly DetailCount[] | undefined)[]): DetailCount[] =>
  Array.from(
    Map.groupBy(
      parts.flatMap(part => part ?? []),
      ({ kind }) => kind,
    ),
    ([kind, group]) => ({
      kind,
      count: group.reduce((sum, { count }) => sum + count, 0),
      ...(group.some(({ answers }) => answers) && {
        answers: group.reduce((sum, { answers = 0 }) => sum + answers, 0),
      }),
      places: group.flatMap(({ places }) => places).slice(0, MOST_PLACES),
    }),
  ).sort((a, b) => b.count - a.count)

export const answersByKind = (counts: readonly DetailCount[]): Record<string, number> =>
  Object.fromEntries(counts.flatMap(({ kind, answers }) => (answers ? [[kind, answers]] : [])))
