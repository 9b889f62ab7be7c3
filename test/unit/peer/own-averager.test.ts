import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { sha256Of } from '../../../src/core/bytes/sha256.ts'
import { createAverager } from '../../../src/exchange/algorithms/registry.ts'
import { runCell } from '../../../src/experiment/cells/run-cell.ts'
import { RecordedCells } from '../../../src/experiment/recorded-cells.ts'
import { type Experiment, parseExperiment } from '../../../src/experiment/specification/experiment.ts'
import { openRule } from '../../../src/peer/starting/setup/open-rule.ts'
import { loadSpecification } from '../../../src/run/specification/load.ts'
import { canonicalSpecification } from '../../../src/run/specification/run-id.ts'
import { SwarmInProcess, tinySpecification } from '../../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../../support/tiny-text.ts'

const folder = processFolder()
const text = tinyTextFile(folder)

function example(page: string, name: string): string {
  const markdown = readFileSync(new URL(`../../../docs/${page}`, import.meta.url), 'utf8')
  return markdown.split(`: ${name} -->`)[1]!.split(/```\w*\n/)[1]!
}

function saved(name: string, content: string): string {
  writeFileSync(join(folder, name), content)
  return join(folder, name)
}

const RULE = example('guides/own-rule.md', 'rule.mjs')

for (const [name, code] of Object.entries({
  'parts.ts': example('reference/averaging.md', 'own-parts.ts'),
  'rule.mjs': RULE,
  'median.mjs': example('reference/own-rule.md', 'median.mjs'),
  'heavy-ball.mjs': example('reference/own-rule.md', 'heavy-ball.mjs'),
  'slowmo.mjs': example('reference/own-rule.md', 'slowmo.mjs'),
  'decaying.mjs': example('reference/own-rule.md', 'decaying.mjs'),
})) {
  test(`peers average by the example ${name}, as documented`, async t => {
    const specification = tinySpecification(text, { averaging: { module: name, every: 5 }, steps: 30 })
    const averager = await openRule(specification, saved(name, code))
    const swarm = new SwarmInProcess(t, specification)
    const peers = [
      await swarm.add('a', { quorum: 2, averager }),
      await swarm.add('b', { quorum: 2, averager, partition: 1, dials: ['a'] }),
    ]
    await Promise.all(peers.map(({ ended }) => ended))
    for (const peer of peers) {
      t.deepEqual(peer.all('warning'), [])
      t.true(peer.all('exchange').filter(({ outcome }) => outcome === 'ok').length > 3)
    }
  })
}

test('a rule is loaded only if its user names it and it has the hash of the run', async t => {
  const path = saved('loud.mjs', 'throw new Error("loaded")')
  const yaml = JSON.stringify({ averaging: { module: path } })
  const { specification, rule } = await loadSpecification(saved('own.yaml', yaml))
  t.like(JSON.parse(canonicalSpecification(specification)), { averaging: { module: 'loud.mjs' } })
  await t.throwsAsync(openRule(specification, rule), { code: 'MODEL_INVALID', message: /^The rule .*: loaded/ })
  await t.throwsAsync(openRule(specification, saved('other.mjs', RULE)), { code: 'MODEL_MISMATCH' })
  await t.throwsAsync(openRule(tinySpecification(text), path), { code: 'USAGE' })

  mkdirSync(join(folder, 'joined'))
  saved('joined/identity.key', '')
  const received = await loadSpecification(saved('joined/run.yaml', yaml))
  await t.throwsAsync(openRule(received.specification, received.rule), { code: 'MODEL_MISSING', message: /--rule/ })
})

test('other line endings and a misspelt option are named', async t => {
  const run = (averaging: object) => tinySpecification(text, { averaging: { module: 'typo.mjs', ...averaging } })
  const path = saved('typo.mjs', `\ufeff${RULE.replaceAll('\n', '\r\n')}`)
  await t.throwsAsync(openRule(run({ sha256: sha256Of(RULE) }), path), { message: /with LF line endings/ })
  await t.throwsAsync(openRule(run({ options: { gian: 2 } }), path), { message: /never names the option "gian"/ })
})

for (const value of ['NaN', '1e9'])
  test(`peers warn of a rule that gives ${value}`, async t => {
    const specification = tinySpecification(text, { averaging: { module: 'wild.mjs', every: 2 }, steps: 12 })
    const averager = await openRule(
      specification,
      saved(`${value}.mjs`, RULE.replace('next.set(values)', `values[3] = ${value}`)),
    )
    const swarm = new SwarmInProcess(t, specification)
    const peers = [
      await swarm.add('a', { quorum: 2, averager }),
      await swarm.add('b', { quorum: 2, averager, partition: 1, dials: ['a'] }),
    ]
    await Promise.all(peers.map(({ ended }) => ended))
    t.true(peers.flatMap(peer => peer.all('warning')).some(({ reason }) => reason === 'rounds-discarded'))
  })

function experimentOf(...rules: object[]): Experiment {
  const run = {
    model: { layers: 1, width: 16, heads: 2, context: 8 },
    data: { paths: [text], partitions: 4 },
    evaluation: { batches: 1 },
    steps: 8,
    schedule: { warmup: 0 },
  }
  const arms = rules.map((rule, i) => ({ name: `${i}`, run: { averaging: { every: 2, ...rule } } }))
  const definition = { name: 'own', question: '?', baseline: '0', peers: 2, run, arms }
  return parseExperiment(JSON.stringify(definition), join(folder, 'experiment.yaml'))
}

const simulated = (rule: object) =>
  runCell(experimentOf(rule).treatments[0]!.candidates[0]!, { seed: 1, samples: 1, timeLimit: 1000 })

test('a simulated rule gets its options: with a gain of 1 the example is local SGD', async t => {
  saved('gain.mjs', RULE)
  const loss = async (rule: object) => (await simulated(rule)).samples.at(-1)!.lossMean
  const local = await loss({ algorithm: 'local-sgd' })
  t.true(Math.abs((await loss({ module: 'gain.mjs', options: { gain: 1 } })) - local) < 1e-4)
  const undone = await loss({ module: 'gain.mjs', options: { gain: 0 } })
  t.true(undone > local + 0.1, 'a gain of 0 undoes the steps')
})

test('the documented median of two sites is their mean', async t => {
  saved('middle.mjs', example('reference/own-rule.md', 'median.mjs'))
  const loss = async (rule: object) => (await simulated(rule)).samples.at(-1)!.lossMean
  // Trims nothing from two, and sends the same messages.
  const mean = await loss({ algorithm: 'local-sgd', aggregation: 'trimmed-mean' })
  t.true(Math.abs((await loss({ module: 'middle.mjs' })) - mean) < 1e-4)
})

test('a bug in a rule ends its cell, with the line', async t => {
  saved('bug.mjs', RULE.replace('next.set', 'nxet.set'))
  t.regex((await simulated({ module: 'bug.mjs' })).reason!, /bug\.mjs: line 13 failed: nxet is not defined/)
})

const onNeighbours = (body: string): string => `import { synchronousAverager } from 'murmur-mesh'
export const averager = (components, settings) => synchronousAverager(components, settings, () => ({
  async mix(group, values) { ${body} },
}))`

test("a rule's calls to its neighbours give what d-psgd gives", async t => {
  const loss = async (rule: object) => (await simulated(rule)).samples.at(-1)!.lossMean
  const builtIn = await loss({ algorithm: 'd-psgd' })
  const mixed = 'for (let i = 0; i < values.length; i++) values[i] += weight * (theirs[i] - values[i])'
  for (const [name, body] of Object.entries({
    'gossip.mjs': "await group.gossip('ring', values)",
    'exchange.mjs': `const [{ weight, values: theirs }] = await group.exchange({ kind: 'ring' }, values); ${mixed}`,
    'each.mjs': `const [{ peer, weight }] = group.neighbours('ring')
      const [{ values: theirs }] = await group.exchange('ring', to => to === peer && values, 'float32'); ${mixed}`,
  })) {
    saved(name, onNeighbours(body))
    t.true(Math.abs((await loss({ module: name })) - builtIn) < 1e-4, name)
  }
})

test('a wrong topology, codec or vector ends the cell, with the line', async t => {
  for (const [i, [call, said]] of [
    ["gossip('rign', values)", '"rign" is no topology.* ring'],
    ['gossip(undefined, values)', 'Expected a topology'],
    ["gossip('ring', values, 'int7')", 'Expected a codec, one of int8'],
    ["exchange('ring', [1])", 'Expected to send a Float32Array'],
  ].entries()) {
    saved(`wrong-${i}.mjs`, onNeighbours(`await group.${call}`))
    t.regex((await simulated({ module: `wrong-${i}.mjs` })).reason!, new RegExp(`line 3 failed: ${said}`))
  }
})

test('an edit to a rule invalidates only the cells of its arm', async t => {
  const paths = async (code: string) => {
    saved('edited.mjs', code)
    const experiment = experimentOf({}, { module: 'edited.mjs' })
    const { signal } = new AbortController()
    const init = { directory: folder, parallel: 1, versions: { murmur: '1' }, signal, onProgress() {} }
    const cells = new RecordedCells(experiment, init)
    return await Promise.all(
      experiment.treatments.map(async arm => (await cells.cell(arm, arm.candidates[0]!, 1)).path),
    )
  }
  const [before, after] = [await paths(RULE), await paths(RULE.replace('1.5', '2'))]
  t.is(after[0], before[0])
  t.not(after[1], before[1])
})

test('peers that average by an averager of their own linger, whatever the specification names', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text, { averaging: { algorithm: 'none' }, steps: 1 }))
  const peer = await swarm.add('a', { averager: createAverager() })
  await peer.ended
  t.true(peer.states().includes('lingering'))
})
