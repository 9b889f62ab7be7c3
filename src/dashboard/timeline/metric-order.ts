/** These metrics come before all others, the last one first. */
const LEADING_METRICS = ['accuracy', 'exactMatch']

/** Orders the names of a task's metrics, the most telling first. */
export const tellingFirst = (one: string, other: string): number =>
  LEADING_METRICS.indexOf(other) - LEADING_METRICS.indexOf(one)
