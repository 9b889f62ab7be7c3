const ORDERS = [1, 2, 3, 4, 5, 6]
/** Recall counts twice as much as precision. */
const BETA = 2

/**
 * Returns the F-score of character n-grams, from 0 to 100 (Popović 2015, chrF), with the defaults of sacreBLEU's
 * `sentence_chrf`. It needs no word boundaries, so it suits any language.
 */
export function chrF(answer: string, reference: string): number {
  const [given, wanted] = [charactersOf(answer), charactersOf(reference)]
  const orders = ORDERS.filter(order => order <= Math.min(given.length, wanted.length))
  let [precision, recall] = [0, 0]
  for (const order of orders) {
    const counts = nGrams(wanted, order)
    const shared = nGrams(given, order)
      .entries()
      .reduce((sum, [gram, count]) => sum + Math.min(count, counts.get(gram) ?? 0), 0)
    precision += shared / (given.length - order + 1)
    recall += shared / (wanted.length - order + 1)
  }
  return recall === 0
    ? 0
    : (100 * (1 + BETA ** 2) * precision * recall) / (BETA ** 2 * precision + recall) / orders.length
}

const charactersOf = (text: string): string[] => [...text.replaceAll(/\p{White_Space}/gu, '')]

function nGrams(characters: readonly string[], order: number): Map<string, number> {
  const counts = new Map<string, number>()
  for (let at = 0; at + order <= characters.length; at++) {
    const gram = characters.slice(at, at + order).join('')
    counts.set(gram, (counts.get(gram) ?? 0) + 1)
  }
  return counts
}
