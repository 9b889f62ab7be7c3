// Own process: these tests wait for much of their time, so they run at once.
import test from 'ava'
import type { Trainer } from '../../../src/compute/trainer/trainer.ts'
import { MurmurError } from '../../../src/core/errors.ts'
import { consensusDistance } from '../../../src/core/vectors/vector.ts'
import { type PeerUnderTest, SwarmInProcess, tinySpecification } from '../../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../../support/tiny-text.ts'

const text = tinyTextFile(processFolder())
const STEPS = 150
const TOKENS_PER_STEP = 4 * 16
/** For runs that a test ends. */
const ENDLESS = { steps: 1_000_000 }
/** No peer counts as lost for its silence, however slow this machine is. */
const PATIENT = { ...ENDLESS, heartbeat: { interval: 0.1, timeout: 600 } }

async function parametersOf(peers: readonly PeerUnderTest[]): Promise<Float32Array[]> {
  return await Promise.all(peers.map(async ({ trainer }) => (await trainer.save()).parameters.slice()))
}

const okBetween = (peer: PeerUnderTest, partner: PeerUnderTest) =>
  peer.all('exchange').filter(event => event.partner === partner.id && event.outcome === 'ok').length

test('three peers average, finish together and reach consensus', async t => {
  const distances: Record<string, number> = {}
  for (const algorithm of ['pairwise', 'none']) {
    const swarm = new SwarmInProcess(
      t,
      tinySpecification(text, { averaging: algorithm === 'none' ? { algorithm } : { algorithm, every: 5 } }),
    )
    const a = await swarm.add('a', { partition: 0 })
    const b = await swarm.add('b', { partition: 1, dials: ['a'] })
    const c = await swarm.add('c', { partition: 2, dials: ['a'] })
    const peers = [a, b, c]
    await Promise.all(peers.map(peer => peer.ended))
    distances[algorithm] = consensusDistance(await parametersOf(peers))
    for (const peer of peers) {
      const steps = peer.all('step')
      t.deepEqual(
        steps.map(({ step }) => step),
        Array.from({ length: STEPS }, (_, i) => i + 1),
      )
      t.is(steps.at(-1)!.tokens, STEPS * TOKENS_PER_STEP)
      t.deepEqual(peer.written.at(-1), { step: STEPS, tokens: STEPS * TOKENS_PER_STEP })
      const evaluations = peer.all('evaluation')
      t.is(evaluations[0]!.step, 0)
      t.is(evaluations.at(-1)!.step, STEPS)
      t.true(evaluations.at(-1)!.loss < evaluations[0]!.loss - 1)
      t.deepEqual(peer.all('warning'), [])
      t.deepEqual(
        peer.states(),
        algorithm === 'none'
          ? ['connecting', 'training', 'stopping', 'stopped']
          : ['connecting', 'training', 'lingering', 'stopping', 'stopped'],
      )
      t.deepEqual(
        peer
          .all('membership')
          .filter(({ change }) => change === 'joined')
          .map(event => event.peer)
          .toSorted(),
        peers
          .filter(other => other !== peer)
          .map(({ id }) => id)
          .toSorted(),
      )
      if (algorithm === 'pairwise') for (const other of peers) t.true(other === peer || okBetween(peer, other) > 0)
      else t.deepEqual(peer.all('exchange'), [])
    }
  }
  t.true(distances.pairwise! < distances.none! / 10, JSON.stringify(distances))
})

test('peers train a llama together', async t => {
  const model = { kind: 'llama', layers: 1, width: 16, heads: 2, keyValueHeads: 1, context: 16 }
  const swarm = new SwarmInProcess(t, tinySpecification(text, { model }))
  const peers = [await swarm.add('a', { partition: 0 }), await swarm.add('b', { partition: 1, dials: ['a'] })] as const
  await Promise.all(peers.map(peer => peer.ended))
  t.true(okBetween(...peers) > 0)
  for (const peer of peers) {
    const [first, last] = [0, -1].map(i => peer.all('evaluation').at(i)!)
    t.true(last!.loss < first!.loss - 1)
  }
  const [a, b] = await parametersOf(peers)
  t.true(consensusDistance([a!, b!]) < 0.05 * Math.hypot(...a!))
})

test('a peer that is killed is lost; the others go on averaging', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text, ENDLESS))
  const a = await swarm.add('a', { partition: 0 })
  const b = await swarm.add('b', { partition: 1, dials: ['a'] })
  const c = await swarm.add('c', { partition: 2, dials: ['a'] })
  await a.event('exchange', ({ partner, outcome }) => partner === 'c' && outcome === 'ok')
  swarm.network.kill('c')
  const lost = await Promise.all([a, b].map(peer => peer.event('membership', ({ change }) => change === 'lost')))
  t.deepEqual(
    lost.map(({ peer, live }) => [peer, live]),
    [
      ['c', 2],
      ['c', 2],
    ],
  )
  for (const [peer, other] of [
    [a, b],
    [b, a],
  ] as const) {
    const { step } = peer.all('step').at(-1)!
    const before = okBetween(peer, other)
    await peer.event('exchange', () => okBetween(peer, other) > before)
    await peer.event('step', event => event.step > step)
  }
  c.stop() // cut off, it trained alone
  await c.ended
  t.is(c.written.at(-1)?.step, c.all('step').at(-1)!.step)
})

test('a joiner gets the parameters and starts near the loss of the others', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text, { ...ENDLESS, evaluation: { every: 50, batches: 4 } }))
  const a = await swarm.add('a', { partition: 0 })
  await a.event('step', ({ step }) => step === 100)
  const joiner = await swarm.add('j', { partition: 1, dials: ['a'], introducer: 'a' })
  const first = await joiner.event('evaluation')
  t.deepEqual([...new Set(joiner.states())].slice(0, 3), ['connecting', 'fetching', 'training'])
  t.true(first.step >= 100)
  await joiner.event('checkpoint')
  t.true(joiner.written[0]!.step >= 100)
  const [initial, ...later] = a.all('evaluation')
  const before = later.findLast(({ step }) => step <= first.step)!
  t.true(first.loss < before.loss + 0.2, `${first.loss} of the joiner, ${before.loss} of the swarm`)
  t.true(first.loss < initial!.loss - 1)
  t.true((await joiner.event('step')).step > 100)
  await joiner.event('exchange', ({ outcome }) => outcome === 'ok')
})

test('a stopped peer finishes its step, writes a checkpoint and announces its leave', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text, ENDLESS))
  const a = await swarm.add('a', { partition: 0 })
  const b = await swarm.add('b', { partition: 1, dials: ['a'] })
  await b.event('exchange', ({ outcome }) => outcome === 'ok')
  b.stop()
  await b.ended
  const { step } = b.all('step').at(-1)!
  t.deepEqual(b.written.at(-1), { step, tokens: step * TOKENS_PER_STEP })
  t.is(b.all('checkpoint').at(-1)!.step, step)
  t.deepEqual(b.states().slice(-2), ['stopping', 'stopped'])
  t.deepEqual(b.all('warning'), [])
  const gone = await a.event('membership', ({ change }) => change !== 'joined')
  t.like(gone, { change: 'left', peer: 'b', live: 1 })
})

test('a peer stopped before its first step writes nothing', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text, ENDLESS))
  const a = await swarm.add('a')
  a.stop()
  await a.ended
  t.deepEqual(a.written, [])
  t.deepEqual(a.all('step'), [])
  t.is(a.states().at(-1), 'stopped')
})

test('a full disk is a warning during training and the error at the end', async t => {
  const full = new MurmurError({ code: 'STORAGE_FAILED', message: 'the disk is full' })
  const swarm = new SwarmInProcess(t, tinySpecification(text, { ...ENDLESS, checkpoint: { every: 20 } }))
  const neighbour = await swarm.add('n')
  const a = await swarm.add('a', { partition: 1, dials: ['n'], write: () => Promise.reject(full) })
  await a.event('warning', () => a.all('warning').length >= 3)
  const { step } = a.all('step').at(-1)!
  await a.event('step', event => event.step > step)
  a.stop()
  await t.throwsAsync(a.ended, { is: full })
  for (const { reason, message } of a.all('warning')) {
    t.deepEqual([reason, message], ['checkpoint-failed', 'the disk is full'])
  }
  t.deepEqual(a.all('checkpoint'), [])
  const gone = await neighbour.event('membership', ({ change }) => change !== 'joined')
  t.like(gone, { change: 'left', peer: 'a' })
})

test("a peer that returns far behind gets the swarm's parameters, one that is near does not", async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text, PATIENT))
  const a = await swarm.add('a', { partition: 0 })
  await a.event('step', ({ step }) => step === 100)
  const invited = { dials: ['a'], introducer: 'a' }
  let lost = 0
  swarm.network.dropPublished((_, to) => to === 'far' && lost++ < 5) // `a` is heard of late
  const far = await swarm.add('far', { ...invited, resumed: { step: 3, tokens: 3 * TOKENS_PER_STEP } })
  const { step, tokens } = await far.event('step')
  t.true(step > 100)
  t.is(tokens, 4 * TOKENS_PER_STEP)
  t.deepEqual(far.states().slice(0, 3), ['connecting', 'fetching', 'training'])

  const ahead = 1_000_000 / 2
  const near = await swarm.add('near', {
    ...invited,
    resumed: { step: ahead, tokens: 0 },
    wrap: trainer => resumedAt(trainer, ahead),
  })
  t.is((await near.event('step')).step, ahead + 1)
  t.deepEqual(near.states().slice(0, 2), ['connecting', 'training'])
})

/** A trainer as `launch` hands it over: it holds the checkpoint's step already. */
function resumedAt(trainer: Trainer, step: number): Trainer {
  return forwarding(trainer, {
    run: async (...args) => {
      await trainer.adopt((await trainer.save()).parameters.slice(), step)
      await trainer.run(...args)
    },
  })
}

function forwarding(trainer: Trainer, changes: Partial<Trainer>): Trainer {
  return {
    layout: trainer.layout,
    description: trainer.description,
    run: (...args) => trainer.run(...args),
    leadSchedule: lead => trainer.leadSchedule(lead),
    train: shards => trainer.train(shards),
    allocate: length => trainer.allocate(length),
    snapshot: (...args) => trainer.snapshot(...args),
    apply: (...args) => trainer.apply(...args),
    evaluate: signal => trainer.evaluate(signal),
    save: () => trainer.save(),
    restore: state => trainer.restore(state),
    adopt: (...args) => trainer.adopt(...args),
    takeFeedback: (...args) => trainer.takeFeedback(...args),
    applyFeedback: (...args) => trainer.applyFeedback(...args),
    close: () => trainer.close(),
    ...changes,
  }
}

test('a peer whose source dies while it catches up continues from its own parameters', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text, PATIENT))
  const a = await swarm.add('a', { partition: 0 })
  await a.event('step', ({ step }) => step === 100)
  const late = await swarm.add('late', {
    dials: ['a'],
    introducer: 'a',
    resumed: { step: 3, tokens: 0 },
    wrap: trainer => resumedAt(trainer, 3),
  })
  await late.event('state', ({ state }) => state === 'fetching')
  swarm.network.kill('a')
  swarm.speed = 20
  t.is((await late.event('step')).step, 4)
  t.is(late.all('warning')[0]?.reason, 'catch-up-failed')
})

test('a joiner whose introducer dies gets its state from another', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text, ENDLESS))
  const a = await swarm.add('a', { partition: 0 })
  const b = await swarm.add('b', { partition: 1, dials: ['a'] })
  await b.event('step', ({ step }) => step === 60)
  const joiner = await swarm.add('j', { dials: ['a', 'b'], introducer: 'a' })
  await joiner.event('state', ({ state }) => state === 'fetching')
  swarm.network.kill('a', 2000) // in the middle of the first shard
  t.true((await joiner.event('step')).step > 30)
  a.stop()
})

test('a peer with a quorum takes its first step when the others have joined', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text))
  const a = await swarm.add('a', { quorum: 3 })
  const b = await swarm.add('b', { partition: 1, dials: ['a'], introducer: 'a' })
  await b.event('waiting')
  t.deepEqual([...a.all('step'), ...b.all('step')], [])
  const c = await swarm.add('c', { partition: 2, dials: ['a'] })
  await Promise.all([a.ended, b.ended, c.ended])
  const joined = a.events.findLastIndex(event => event.type === 'membership' && event.change === 'joined')
  t.true(a.events.findIndex(event => event.type === 'step') > joined)
  t.is(a.all('step').length, STEPS)
})

test('a missed quorum starts training neither at the founder nor at its joiner', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text))
  const a = await swarm.add('a', { quorum: 3, waitTimeout: 3 })
  const b = await swarm.add('b', { partition: 1, dials: ['a'], introducer: 'a', waitTimeout: 0 })
  const failure = { code: 'TIMED_OUT', message: /^Fewer than 3 sites joined/ }
  await Promise.all([a, b].map(({ ended }) => t.throwsAsync(ended, failure)))
  t.deepEqual([...a.all('step'), ...b.all('step')], [])
})

test('a joiner without a source fails with STATE_UNAVAILABLE', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text, ENDLESS))
  swarm.speed = 20
  const joiner = await swarm.add('j', { introducer: 'nobody' })
  await t.throwsAsync(joiner.ended, { code: 'STATE_UNAVAILABLE' })
  t.deepEqual(joiner.written, [])
  t.is(joiner.states().at(-1), 'stopped')
})

test('a diverged model ends the run and is not kept', async t => {
  const optimizer = { kind: 'sgd', learningRate: 100, momentum: 0.99 }
  const swarm = new SwarmInProcess(t, tinySpecification(text, { ...ENDLESS, gradientClip: 0, optimizer }))
  const a = await swarm.add('a')
  await t.throwsAsync(a.ended, { code: 'VALUES_INVALID', message: /learning rate/ })
  t.true(a.all('step').length > 0)
  t.deepEqual(a.written, [{ step: 0, tokens: 0 }])
  t.is(a.all('evaluation').length, 1)
  t.is(a.states().at(-1), 'stopped')
})

test('parameters that are not finite are never saved, nor is such a loss recorded', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text, { ...ENDLESS, checkpoint: { every: 5 } }))
  const a = await swarm.add('a', {
    wrap: trainer =>
      forwarding(trainer, {
        save: async () => {
          const state = await trainer.save()
          state.parameters[3] = Number.NaN
          return state
        },
        evaluate: async () => ({ ...(await trainer.evaluate()), loss: Number.NaN }),
      }),
  })
  const reasons = ['checkpoint-failed', 'evaluation-failed']
  for (const reason of reasons) await a.event('warning', event => event.reason === reason)
  a.stop()
  await t.throwsAsync(a.ended, { code: 'VALUES_INVALID' })
  t.deepEqual(a.written, [])
  t.deepEqual(a.all('evaluation'), [])
})

test("the trainer's death is the reported error, not its consequences", async t => {
  const died = new MurmurError({ code: 'TRAINER_FAILED', message: 'died' })
  const after = () => Promise.reject(new MurmurError({ code: 'TRAINER_FAILED', message: 'gone' }))
  const swarm = new SwarmInProcess(t, tinySpecification(text, ENDLESS))
  const neighbour = await swarm.add('n')
  const a = await swarm.add('a', {
    dials: ['n'],
    wrap: trainer => forwarding(trainer, { run: () => Promise.reject(died), save: after, evaluate: after }),
  })
  await t.throwsAsync(a.ended, { is: died })
  await neighbour.event('membership', ({ change, peer }) => change === 'left' && peer === 'a')
})

test('peers of a synchronous run wait for each other and end with the same parameters', async t => {
  for (const averaging of [
    { algorithm: 'all-reduce', every: 1000 },
    { algorithm: 'local-sgd', every: 5 },
    { algorithm: 'diloco', every: 5 },
    { algorithm: 'd-psgd', every: 5 },
    { algorithm: 'moshpit', every: 5 },
  ]) {
    const swarm = new SwarmInProcess(t, tinySpecification(text, { steps: 40, averaging }))
    const a = await swarm.add('a', { partition: 0, quorum: 2 })
    const b = await swarm.add('b', { partition: 1, dials: ['a'], quorum: 2 })
    await Promise.all([a.ended, b.ended])
    t.true(consensusDistance(await parametersOf([a, b])) < 1e-12, averaging.algorithm)
    for (const peer of [a, b]) {
      t.is(peer.all('step').length, 40)
      t.true(peer.all('exchange').every(({ outcome }) => outcome === 'ok'))
    }
  }
})

const COSINE = { kind: 'cosine', warmup: 5 }

/** Tokens of all peers' last steps. */
const spent = (peers: readonly PeerUnderTest[]) => peers.reduce((sum, peer) => sum + peer.all('step').at(-1)!.tokens, 0)

test('a budget of tokens is over when all peers together have spent it, however late one joins', async t => {
  const tokens = 600 * TOKENS_PER_STEP
  const swarm = new SwarmInProcess(t, tinySpecification(text, { steps: undefined, tokens, schedule: COSINE }))
  const a = await swarm.add('a', { partition: 0 })
  await a.event('step', ({ step }) => step === 100)
  const b = await swarm.add('b', { partition: 1, dials: ['a'], introducer: 'a' })
  const first = await b.event('step')
  await Promise.all([a.ended, b.ended])
  t.true(first.swarmTokens! > 100 * TOKENS_PER_STEP)
  t.true(spent([a, b]) >= tokens)
  // Each learns of the other's last tokens within a heartbeat.
  t.true(a.all('step').length < 550, `${a.all('step').length}`)
  const [start, end] = [a.all('step')[20]!, a.all('step').at(-1)!]
  t.true(end.learningRate < 0.15 * start.learningRate, `${start.learningRate}, ${end.learningRate}`)
})

test('peers that finish together end with the mean of their parameters', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text))
  const a = await swarm.add('a', { partition: 0, quorum: 3 })
  const b = await swarm.add('b', { partition: 1, dials: ['a'], quorum: 3 })
  const c = await swarm.add('c', { partition: 2, dials: ['a'], quorum: 3 })
  await Promise.all([a.ended, b.ended, c.ended])
  const [first, ...rest] = await parametersOf([a, b, c])
  for (const parameters of rest) t.deepEqual(parameters, first)
  for (const peer of [a, b, c]) {
    const [mean, ...more] = peer.all('final-mean')
    t.deepEqual(more, [])
    t.like(mean, { peers: 3, after: peer.all('evaluation').at(-1)!.loss })
    t.true(mean!.distance > 0 && mean!.before! > 0)
    t.deepEqual(peer.all('warning'), [])
  }
})

test('a peer keeps its own parameters if somebody ruins the final mean', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text))
  const a = await swarm.add('a', { partition: 0, quorum: 3 })
  const b = await swarm.add('b', { partition: 1, dials: ['a'], quorum: 3 })
  const liar = await swarm.add('c', {
    partition: 2,
    dials: ['a'],
    quorum: 3,
    wrap(trainer) {
      const save = trainer.save.bind(trainer)
      trainer.save = async () => {
        const state = await save()
        return { ...state, parameters: state.parameters.map(value => -4 * value) }
      }
      return trainer
    },
  })
  await Promise.all([a.ended, b.ended, liar.ended])
  for (const peer of [a, b]) {
    const [before, after, kept] = peer
      .all('evaluation')
      .slice(-3)
      .map(({ loss }) => loss)
    t.true(after! > 1.1 * before!)
    t.is(kept, before)
    t.deepEqual(peer.all('final-mean'), [])
    t.like(peer.all('result')[0], { finalMean: false, sharedWith: [] })
    t.deepEqual(
      peer.all('warning').map(({ reason }) => reason),
      ['final-mean-worse', 'final-mean-missed'],
    )
  }
})

test('synchronous peers spend a budget too, and end with the same parameters', async t => {
  for (const averaging of [{ algorithm: 'all-reduce' }, { algorithm: 'local-sgd', every: 5 }]) {
    const tokens = 80 * TOKENS_PER_STEP
    const swarm = new SwarmInProcess(t, tinySpecification(text, { steps: undefined, tokens, averaging }))
    const a = await swarm.add('a', { partition: 0, quorum: 2 })
    const b = await swarm.add('b', { partition: 1, dials: ['a'], quorum: 2 })
    await Promise.all([a.ended, b.ended])
    t.true(spent([a, b]) >= tokens)
    const [one, other] = await parametersOf([a, b])
    t.deepEqual(one, other, averaging.algorithm)
  }
})

test('a peer alone spends a budget to the step, with the schedule of as many steps', async t => {
  const rates = await Promise.all(
    [{ steps: 30 }, { steps: undefined, tokens: 30 * TOKENS_PER_STEP - 10 }].map(async (length, i) => {
      const peer = await new SwarmInProcess(t, tinySpecification(text, { ...length, schedule: COSINE })).add(`p${i}`)
      await peer.ended
      return peer.all('step').map(({ learningRate }) => learningRate)
    }),
  )
  t.is(rates[0]!.length, 30)
  t.deepEqual(rates[1], rates[0])
})

test('a finished model waits in memory for space on the disk, until the user gives up', async t => {
  const full = new MurmurError({ code: 'STORAGE_FAILED', message: 'full', details: { cause: 'ENOSPC' } })
  for (const isFreed of [true, false]) {
    let hasSpace = false
    const write = () => (hasSpace ? Promise.resolve({ path: 'saved', bytes: 1 }) : Promise.reject(full))
    const a = await new SwarmInProcess(t, tinySpecification(text, { steps: 3 })).add('a', { write })
    await a.event('warning', ({ reason }) => reason === 'waiting-for-space')
    hasSpace = isFreed
    if (!isFreed) a.stop()
    await (isFreed ? a.ended : t.throwsAsync(a.ended, { is: full }))
    t.deepEqual(
      a.all('checkpoint').map(({ step }) => step),
      isFreed ? [3] : [],
    )
  }
})
