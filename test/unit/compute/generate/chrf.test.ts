import test from 'ava'
import { chrF } from '../../../../src/compute/generate/generated-answers.ts'

/** From sacreBLEU 2.6.0: `sentence_chrf(answer, [reference]).score`. */
const CASES: [answer: string, reference: string, score: number][] = [
  ['The hotel is near the park.', 'There is a hotel near the park.', 60.19928774626734],
  ['no no no no', 'no, not now', 17.774043433298857],
  ['ok', 'okay then', 23.404255319148938],
  ['东京今天下雨 ☔', '今天东京有雨 🌧', 17.46031746031746],
  ['Same\u00a0text\n', 'Same text', 100.0],
  ['', 'nothing', 0.0],
  ['ABC', 'abc', 0.0],
]

test("chrF is sacreBLEU's", t => {
  for (const [answer, reference, score] of CASES) t.true(Math.abs(chrF(answer, reference) - score) < 1e-9, reference)
})
