import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { Sureness } from '../../../../src/serve/escalation/sureness.ts'

const curve = { margins: [0, 1], agreement: [0.2, 0.9], least: [0, 0.25, 0.5, 0.75, 1] }
const token = (margin: number) => ({ token: 0, logProbability: 0, alternatives: [], margin })

test('the wished share of answers is handed over, also of questions that are harder than those of the curve', t => {
  for (const [share, tokens] of [
    [0.2, 1],
    [0.2, 8],
    [0.5, 3],
  ] as const) {
    const sureness = new Sureness(curve, share)
    const stream = random('sureness')
    let handedOver = 0
    for (let i = 0; i < 1000; i++) {
      const hadGuess = Array.from({ length: tokens }, () => stream.next()).some(
        margin => !sureness.isEnoughFor(token(margin)),
      )
      sureness.learn(hadGuess)
      handedOver += Number(hadGuess)
    }
    t.true(Math.abs(handedOver / 1000 - share) < 0.03, `${handedOver} of 1000 instead of ${share}`)
  }
})

test('of strange questions the strangest are handed over, and no more than the wished share', t => {
  const stream = random('strange')
  const share = (strange: number) => {
    const sureness = new Sureness(curve, 0.2, Number)
    const questions = Array.from({ length: 1000 }, () => (stream.next() < strange ? 1 + stream.next() : 0))
    const handed = questions.filter(question => sureness.isStrange(`${question}`))
    return { handed: handed.length / 1000, least: Math.min(...handed.slice(20)) }
  }
  const few = share(0.1)
  t.true(Math.abs(few.handed - 0.1) < 0.03, `${few.handed}`)
  const all = share(1)
  t.true(Math.abs(all.handed - 0.2) < 0.03, `${all.handed}`)
  t.true(all.least > 1.6, `${all.least}`)
  const sureness = new Sureness(curve, 0.2, () => 1)
  const alike = Array.from({ length: 200 }, () => sureness.isStrange('the same')).filter(Boolean)
  t.true(alike.length <= 45, `${alike.length}`)
})

test('strange questions count for the share', t => {
  const sureness = new Sureness(curve, 0.2, Number)
  const stream = random('both')
  const handed = Array.from({ length: 2000 }, () => {
    const wasHandedOver =
      sureness.isStrange(stream.next() < 0.15 ? '1' : '0') || !sureness.isEnoughFor(token(stream.next()))
    sureness.learn(wasHandedOver)
    return Number(wasHandedOver)
  })
  const share = handed.reduce((sum, each) => sum + each) / handed.length
  t.true(Math.abs(share - 0.2) < 0.02, `${share}`)
})

test('a share of 0 hands nothing over', t => {
  const sureness = new Sureness({ ...curve, least: [0.5, 1] }, 0, () => 1)
  t.false(sureness.isStrange(''))
  t.true(sureness.isEnoughFor(token(0)))
  t.is(sureness.confidenceIn(token(0.5)), 0.55)
})
