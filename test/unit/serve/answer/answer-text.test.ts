import test from 'ava'
import { byteTokenizer } from '../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { random } from '../../../../src/core/math/random.ts'
import { AnswerText, type TextChunk } from '../../../../src/serve/answer/answer-text.ts'

/** The parts of an answer whose tokens are the bytes of a text. */
function write(text: string, stops: readonly string[]): { parts: TextChunk[]; stopped: boolean } {
  const answer = new AnswerText(byteTokenizer.decoder(), stops)
  const parts: TextChunk[] = []
  for (const token of new TextEncoder().encode(text)) {
    parts.push(answer.push({ token, logProbability: 0, margin: 1, alternatives: [] }))
    if (answer.stopped) break
  }
  parts.push(answer.end())
  return { parts: parts.filter(part => part.text !== ''), stopped: answer.stopped }
}

const textOf = (parts: readonly TextChunk[]) => parts.map(({ text }) => text).join('')

test('an answer ends before its first stop string, and no part of one is ever sent', t => {
  const stream = random('stops')
  const letters = (length: number) => Array.from({ length }, () => 'abé'[stream.integer(3)]).join('')
  for (let i = 0; i < 2000; i++) {
    const text = letters(stream.integer(12))
    const stops = Array.from({ length: stream.integer(4) }, () => letters(1 + stream.integer(4)))
    const found = stops.map(stop => text.indexOf(stop)).filter(at => at >= 0)
    // Of two that overlap, the one that is complete first ends the answer.
    const ends = stops.filter(stop => text.includes(stop)).map(stop => text.indexOf(stop) + stop.length)
    const seen = text.slice(0, Math.min(...ends))
    const cut = Math.min(...stops.map(stop => seen.indexOf(stop)).filter(at => at >= 0))
    const { parts, stopped } = write(text, stops)
    t.is(textOf(parts), found.length > 0 ? text.slice(0, cut) : text, `${text} ${stops}`)
    t.is(stopped, found.length > 0)
  }
})

test('text that cannot begin a stop string is sent at once', t => {
  const { parts } = write('one\n\ntwo\nUser', ['\nUser:'])
  t.deepEqual(
    parts.map(({ text }) => text),
    ['o', 'n', 'e', '\n', '\nt', 'w', 'o', '\nUser'],
  )
})

test('tokens come with the text that they begin, with their places in the answer', t => {
  const { parts } = write('aé–b', [])
  t.deepEqual(
    parts.map(({ text, tokens }) => [text, tokens.map(({ offset }) => offset)]),
    [
      ['a', [0]],
      ['é', [1, 1]],
      ['–', [2, 2, 2]],
      ['b', [3]],
    ],
  )
  const held = write('ab\nUse', ['\nUser:']).parts.flatMap(({ tokens }) => tokens)
  t.deepEqual(
    held.map(({ offset }) => offset),
    [0, 1, 2, 3, 4, 5],
  )
  const stopped = write('ab\nUser: c', ['\nUser:'])
  t.is(stopped.parts.flatMap(({ tokens }) => tokens).length, 2)
})
