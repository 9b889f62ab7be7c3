import { type Answer, answerText } from '../data/examples/answers.ts'
import { type AnsweringModel, answerLimit } from './generated-answers.ts'
import { reviewAll } from './review-all.ts'

/**
 * The most tokens of white space around an exact answer. A base may write nothing but line breaks, and waiting for its
 * limit would make an evaluation many times as long.
 */
const MOST_BLANKS = 3

/** An answer, with the token that the model finds most probable in the place of each of its own. */
export interface ReviewedAnswer extends Answer {
  best: readonly number[]
}

/**
 * Returns for each answer whether greedy decoding spells it. Up to the first wrong token, that would produce `best`.
 * Where other tokens may still spell the same text, they are reviewed again with the rest of the answer behind them,
 * so that all answers share a few passes.
 */
export async function exactMatches(
  model: AnsweringModel,
  answers: readonly ReviewedAnswer[],
  signal: AbortSignal,
): Promise<boolean[]> {
  const matches = answers.map(({ answer, best }) => answer.every((token, i) => token === best[i]))
  let open = answers.flatMap((wanted, index) =>
    matches[index] ? [] : { index, wanted, decoded: confirmed(wanted.answer, wanted.best) },
  )
  while (open.length > 0) {
    open = open.filter(({ index, wanted, decoded }) => {
      const verdict = spells(model, wanted, decoded)
      matches[index] = verdict === true
      return verdict === undefined
    })
    const drafts = open.map(({ wanted, decoded }) => draftAfter(model, wanted, decoded))
    const requests = open.map(({ wanted: { prompt }, decoded }, i) => ({
      tokens: [...prompt, ...decoded, ...drafts[i]!],
      first: prompt.length + decoded.length,
    }))
    for (const [i, reviewed] of (await reviewAll(model.generator, requests, signal)).entries()) {
      const best = reviewed.map(each => each.best)
      open[i]!.decoded.push(...confirmed(drafts[i]!, best))
    }
  }
  return matches
}

/** Returns the tokens that greedy decoding is known to produce: `best`, up to the first that is not the draft's. */
function confirmed(draft: readonly number[], best: readonly number[]): number[] {
  const wrong = draft.findIndex((token, i) => token !== best[i])
  return best.slice(0, wrong < 0 ? undefined : wrong + 1)
}

/** Returns whether decoding that begins with these tokens spells the answer, or undefined if that is still open. */
function spells(model: AnsweringModel, wanted: Answer, decoded: readonly number[]): boolean | undefined {
  const expected = answerText(model, wanted.answer)
  let [text, blanks] = ['', 0]
  for (const [i, token] of decoded.entries()) {
    const wasWhole = text.trimEnd() === expected
    if (model.ends.includes(token)) return wasWhole
    text = model.tokenizer.decode(decoded.slice(0, i + 1)).trimStart()
    if ((text === '' || wasWhole) && ++blanks > MOST_BLANKS) return false
    // The next token may complete a character.
    if (text.trimEnd() !== expected && !expected.startsWith(text.replace(/\ufffd+$/, ''))) return false
  }
  return decoded.length < answerLimit(model, wanted) ? undefined : text.trimEnd() === expected
}

/** Guesses what follows: the answer's tokens whose text has not been decoded, and at least its last one. */
function draftAfter(model: AnsweringModel, wanted: Answer, decoded: readonly number[]): number[] {
  const { answer } = wanted
  const { length } = answerText(model, decoded)
  const next = answer.findIndex((_, i) => answerText(model, answer.slice(0, i)).length >= length)
  return answer.slice(next).slice(0, answerLimit(model, wanted) - decoded.length)
}
