import type { ReviewedToken, ReviewRequest, TokenGenerator } from './token-generator.ts'

/** The tokens of one call of `reviewAll`. They fill several passes, and still let progress be shown every few seconds. */
const GROUP_TOKENS = 2 ** 15

/** Reviews sequences, in shared passes if the generator can. */
export async function reviewAll(
  generator: TokenGenerator,
  requests: readonly ReviewRequest[],
  signal: AbortSignal,
): Promise<(readonly ReviewedToken[])[]> {
  if (generator.reviewBatch) return await generator.reviewBatch(requests, signal)
  const reviews: (readonly ReviewedToken[])[] = []
  for (const { tokens, first } of requests) reviews.push(await generator.review(tokens, first, signal))
  return reviews
}

/** Divides items into the groups for `reviewAll`: by a budget of tokens, or singly where a batch gains nothing. */
export function* reviewGroups<Item>(
  generator: TokenGenerator,
  items: Iterable<Item>,
  tokensOf: (item: Item) => number,
): Generator<Item[]> {
  let group: Item[] = []
  let tokens = 0
  for (const item of items) {
    group.push(item)
    tokens += tokensOf(item)
    if (generator.reviewBatch && tokens < GROUP_TOKENS) continue
    yield group
    group = []
    tokens = 0
  }
  if (group.length > 0) yield group
}
