import test from 'ava'
import { PromptLookup } from '../../../../src/compute/generate/prompt-lookup.ts'

test('what followed three tokens before is expected to follow them again, the latest first', t => {
  const tokens = [1, 2, 3, 4, 1, 2, 3]
  const echo = new PromptLookup(tokens)
  t.is(echo.next()?.token, 4)
  tokens.push(5, 1, 2, 3)
  t.is(echo.next()?.token, 5)
  tokens.push(9)
  t.is(echo.next(), undefined)
  t.is(new PromptLookup([1, 2]).next(), undefined)
})

test('the chance follows how often guesses were right, used or not', t => {
  const tokens = [1, 2, 3, 4, 5, 6]
  const echo = new PromptLookup(tokens)
  const chances = (next: (i: number) => number) =>
    Array.from({ length: 31 }, (_, i) => {
      tokens.push(next(i))
      return echo.next()?.chance
    }).at(-1)!
  t.true(chances(i => (i % 6) + 1) > 0.9)
  // The same three tokens in front of another one each time.
  t.true(chances(i => [1, 2, 3, 100 + i][i % 4]!) < 0.6)
})
