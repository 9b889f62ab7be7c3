import { describePlace, type Place, withoutEscapes } from '../files/invalid-data.ts'

const MOST_PLACES = 100

/** The details of one kind, without their values. */
export interface DetailCount {
  kind: string
  count: number
  /** File and line of the first ones. */
  places: string[]
}

export function countDetail(counts: DetailCount[], kind: string, place: Place): void {
  const own = counts.find(each => each.kind === kind) ?? { kind, count: 0, places: [] }
  if (own.count++ === 0) counts.push(own)
  const text = own.places.length < MOST_PLACES && withoutEscapes(describePlace(place))
  if (text && text !== own.places.at(-1)) own.places.push(text)
}

/** The commonest first. */
export const sumDetails = (...parts: (readonly DetailCount[] | undefined)[]): DetailCount[] =>
  Array.from(
    Map.groupBy(
      parts.flatMap(part => part ?? []),
      ({ kind }) => kind,
    ),
    ([kind, group]) => ({
      kind,
      count: group.reduce((sum, { count }) => sum + count, 0),
      places: group.flatMap(({ places }) => places).slice(0, MOST_PLACES),
    }),
  ).sort((a, b) => b.count - a.count)
