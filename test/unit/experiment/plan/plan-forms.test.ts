import test from 'ava'
import { MOST_EXPERTS } from '../../../../src/compute/data/routing/router.ts'
import { type PlanInit, planForms } from '../../../../src/experiment/plan/plan-forms.ts'

function peers(memory: number, ...speeds: number[]): PlanInit['peers'] {
  return speeds.map(speed => ({ speed, memory }))
}

const init: PlanInit = {
  model: { kind: 'gpt', layers: 6, width: 64, heads: 2, context: 64, vocabulary: 256 },
  batch: 8,
  optimizer: { kind: 'adamw', learningRate: 0.001 } as PlanInit['optimizer'],
  every: 20,
  peers: peers(1e9, 1, 1),
  links: { bandwidth: 100, latency: 25 },
  times: {
    sequences: 1,
    embedding: { forward: 1, backward: 1 },
    block: { forward: 20, backward: 40 },
    head: 10,
    savedBytes: 100_000,
  },
}

test('the whole model is chosen where it fits, else stages', async t => {
  const { forms, chosen, reason } = await planForms(init)
  t.is(chosen, 'whole')
  t.is(reason, 'No layout that fits is faster')
  const [whole, experts, stages] = forms
  t.deepEqual(
    forms.map(({ form }) => form),
    ['whole', 'experts: 2', 'stages: 2'],
  )
  t.is(Math.round(whole!.tokensPerSecond), Math.round((2 * 64 * 1000) / 372))
  t.true(experts!.bytesPerToken < whole!.bytesPerToken && whole!.bytesPerToken < stages!.bytesPerToken)
  t.is(whole!.bubble, 0)
  t.true(stages!.bubble > 0 && stages!.bubble < 0.5 && stages!.tokensPerSecond < whole!.tokensPerSecond)

  const short = await planForms({ ...init, peers: peers((whole!.memory + stages!.memory) / 2, 1, 1) })
  t.is(short.chosen, 'stages: 2')
  t.deepEqual(
    short.forms.map(({ fits }) => fits),
    [false, false, true],
  )
  t.is((await planForms({ ...init, peers: peers(stages!.memory - 1, 1, 1) })).chosen, null)
})

test('slow links cost stages their speed, and faster peers add theirs', async t => {
  const slow = await planForms({ ...init, links: { bandwidth: 0.05, latency: 100 } })
  t.true(slow.forms[2]!.bubble > 0.7)
  const [whole] = (await planForms({ ...init, peers: peers(1e9, 1, 3) })).forms
  t.is(Math.round(whole!.tokensPerSecond), Math.round((4 * 64 * 1000) / 372))
})

test('experts are chosen where an exchange of the whole model takes longer than its period', async t => {
  // 326 kB take 5.2 seconds at 0.5 Mb/s, and a step takes 2.976.
  const slow = { ...init, every: 1, links: { bandwidth: 0.5, latency: 25 } }
  t.is((await planForms({ ...slow, every: 2 })).chosen, 'whole')
  const { forms, chosen, reason } = await planForms(slow)
  t.is(chosen, 'experts: 2')
  t.regex(reason, /a period of 1: an exchange takes 2 steps for the whole model, and 1 with experts$/)
  const mostlyTrunk = { ...init.model, vocabulary: 50_000 }
  t.is((await planForms({ ...slow, model: mostlyTrunk })).chosen, 'whole')
  const needed = forms[0]!.memory
  const more = await planForms({ ...slow, peers: [...peers(needed, 1, 1), ...peers(needed - 1, 1, 1)] })
  t.regex(more.chosen!, /^stages/, 'which are faster, as all four peers take part')
})

test('experts are left out for more peers than a model can have experts', async t => {
  const { forms } = await planForms({
    ...init,
    model: { ...init.model, layers: 1 },
    batch: 1,
    peers: peers(1e9, ...Array.from({ length: MOST_EXPERTS + 1 }, () => 1)),
  })
  t.false(forms.some(({ form }) => form.startsWith('experts')))
})

// The dense model needs 9.9 MB. Seven more experts have 1.39 million values of 16 bytes; feedback takes 4 for each value of all eight.
for (const [feedback, needs] of [
  [false, '32.2 MB a peer, and fits 1 of 2'],
  [true, '38.6 MB a peer, and fits 0 of 2'],
] as const) {
  test(`the plan for a mixture ${feedback ? 'with' : 'without'} feedback says what that needs`, async t => {
    const { notes } = await planForms({
      ...init,
      mixture: { experts: 8, route: 'token', feedback },
      peers: [...peers(35e6, 1), ...peers(20e6, 1)],
    })
    t.is(notes[0], `This plan is for the dense model: the mixture cannot be cut, needs about ${needs}`)
  })
}

test('a peer without room for a form takes no part in it', async t => {
  const { forms } = await planForms(init)
  const needed = forms[0]!.memory
  const planned = await planForms({ ...init, peers: [...peers(needed, 1, 1), ...peers(needed - 1, 1)] })
  const whole = planned.forms[0]!
  t.true(whole.fits)
  t.is(whole.tokensPerSecond, forms[0]!.tokensPerSecond)
  t.is((await planForms({ ...init, peers: [...peers(1e9, 1), ...peers(0, 1, 1)] })).forms[2]!.fits, false)
})

test('slices are looked at on a fast local network alone, and chosen where nothing else fits', async t => {
  const wide = {
    ...init,
    model: { ...init.model, layers: 1, width: 512, heads: 4 },
    links: { bandwidth: 10_000, latency: 0.1 },
  }
  const { forms, notes } = await planForms(wide)
  t.deepEqual(notes, [])
  const [, , stages, slices] = forms
  t.is(slices!.form, 'slices: 2')
  t.is(slices!.bytesPerToken, 16 * 512, 'float16 there and back, forward and backward, around two halves of a block')
  t.true(slices!.memory < stages!.memory)
  t.like(await planForms({ ...wide, peers: peers((slices!.memory + stages!.memory) / 2, 1, 1) }), {
    chosen: 'slices: 2',
    reason: 'Only slices fit the memory of these peers',
  })
  const both = await planForms({
    ...wide,
    times: { ...wide.times, head: 1, block: { forward: 200, backward: 400 } },
    peers: peers(stages!.memory, 1, 1),
  })
  t.true(both.forms[3]!.tokensPerSecond > both.forms[2]!.tokensPerSecond && both.forms[3]!.fits)
  t.is(both.chosen, 'stages: 2', 'although slices would be faster')
  t.regex(both.reason, /only slices are faster/)
  const distant = await planForms({ ...wide, links: { bandwidth: 10_000, latency: 1 } })
  t.deepEqual(distant.forms.length, 3)
  t.deepEqual(distant.notes, ['Slices are left out: they need a round trip under 1 ms, and it takes 2 ms'])
})

test('a llama can be cut like a gpt, into slices with keys of their own, and has no experts', async t => {
  const llama = { kind: 'llama', inner: 192, rotaryBase: 10_000, epsilon: 1e-5, tied: true, keyValueHeads: 2 } as const
  const { forms } = await planForms({
    ...init,
    model: { ...init.model, ...llama, heads: 4 },
    peers: peers(1e9, 1, 1, 1),
    links: { bandwidth: 10_000, latency: 0.1 },
  })
  t.deepEqual(
    forms.map(({ form }) => form),
    ['whole', 'stages: 2', 'stages: 3', 'slices: 2'],
  )
})
