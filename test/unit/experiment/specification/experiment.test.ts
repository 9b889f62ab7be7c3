import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { MurmurError } from '../../../../src/core/errors.ts'
import {
  digestOf,
  onlyArms,
  parseExperiment,
  readExperiment,
} from '../../../../src/experiment/specification/experiment.ts'
import { savedText } from '../../../../src/experiment/specification/saved-experiment.ts'
import { RecordedPeer } from '../../../support/event-log.ts'
import { processFolder } from '../../../support/tiny-text.ts'

const SMALL = `
name: small
question: Which one is better?
baseline: a
seeds: 2
peers: 4
run: { steps: 10, averaging: { every: 5 } }
arms:
  - name: a
  - name: b
    run: { averaging: { algorithm: diloco, every: 7 } }
conditions:
  churn:
    none: {}
    some: { churn: { up: 100, down: 10 } }
  swarm:
    two: { peers: 2 }
    four: {}
`

test('every arm runs under every combination of conditions', t => {
  const { treatments, seeds, arms } = parseExperiment(SMALL, 'small.yaml')
  t.deepEqual(seeds, [1, 2])
  t.deepEqual(arms, ['a', 'b'])
  t.deepEqual(
    treatments.map(({ arm, conditions, candidates }) => [
      arm,
      conditions,
      candidates[0]!.peers,
      candidates[0]!.churn?.up,
      candidates[0]!.run.averaging.algorithm,
    ]),
    ['a', 'b'].flatMap(arm =>
      [
        ['none', 'two', 2, undefined],
        ['none', 'four', 4, undefined],
        ['some', 'two', 2, 100],
        ['some', 'four', 4, 100],
      ].map(([churn, swarm, peers, up]) => [arm, { churn, swarm }, peers, up, arm === 'a' ? 'pairwise' : 'diloco']),
    ),
  )
})

test('the digest of settings depends on their values', t => {
  const digests = parseExperiment(SMALL, 'small.yaml').treatments.map(({ candidates }) => digestOf(candidates[0]!))
  t.is(new Set(digests).size, 8)
  t.deepEqual(
    digests,
    parseExperiment(SMALL, 'other.yaml').treatments.map(({ candidates }) => digestOf(candidates[0]!)),
  )
})

const wrong: Record<string, [change: (text: string) => string, message: RegExp]> = {
  'a baseline that is no arm': [
    text => text.replace('baseline: a', 'baseline: c'),
    /^small\.yaml:4:11: Expected `baseline` to be one of the arms, a, b, got "c"$/,
  ],
  'two arms of one name': [
    text => text.replace('name: b', 'name: a'),
    /^small\.yaml:10:11: Expected `arms\[1\]\.name` to be a name that no other arm has, got "a"$/,
  ],
  'an unknown key': [
    text => text.replace('peers: 4', 'pears: 4'),
    /^small\.yaml:6:1: Unknown key `pears`, with the value 4: did you mean `peers`\?/,
  ],
  'an unknown key of an arm': [
    text => text.replace('- name: b', '- name: b\n    pears: 3'),
    /^small\.yaml:11:5: Unknown key `arms\[1\]\.pears`, .*did you mean `arms\[1\]\.peers`\?/,
  ],
  'a missing key': [
    text => text.replace('question: Which one is better?', ''),
    /^small\.yaml:1:1: Expected `question` to be a text of 1 to 300 characters, .*, got nothing$/,
  ],
  'a misspelt key before the one that is missing for it': [
    text => text.replace('question:', 'questin:'),
    /^small\.yaml:3:1: Unknown key `questin`, .*did you mean `question`\?.* \(and 1 more\)$/,
  ],
  'seeds that are neither a number nor a list': [
    text => text.replace('seeds: 2', 'seeds: many'),
    /Expected `seeds` to be an integer >= 1 and <= 1000, or a list of 1 to 1000, each an integer >= 0, got "many"$/,
  ],
  'the same seed twice': [
    text => text.replace('seeds: 2', 'seeds: [3, 1, 3]'),
    /^small\.yaml:5:15: Expected `seeds\[2\]` to be a seed that is not in the list yet, got 3$/,
  ],
  'what is no mapping': [() => 'x'.repeat(1000), /^small\.yaml:1:1: Expected .{1,120}\.\.\.$/],
  'a wrong value': [
    text => text.replace('peers: 4', 'peers: none'),
    /^small\.yaml:6:8: Expected `peers` to be an integer >= 1 and <= 65536, got "none"$/,
  ],
  'a wrong value of the run that all arms share': [
    text => text.replace('steps: 10', 'steps: -1'),
    /^small\.yaml:7:15: Expected `steps` to be an integer >= 1/,
  ],
  "a wrong key of an arm's run": [
    text => text.replace('every: 7', 'evry: 7'),
    /^small\.yaml:11:\d+: Unknown key `averaging\.evry`, .*did you mean `averaging\.every`/,
  ],
  'an algorithm by the name of its family': [
    text => text.replace('algorithm: diloco', 'algorithm: gossip'),
    /^small\.yaml:11:\d+: Expected `averaging\.algorithm` to be one of pairwise, .*; gossip between two peers is called pairwise$/,
  ],
  'a pair whose first number is wrong': [
    text => text.replace('peers: 4', 'compute: { speed: [0, 1] }'),
    /^small\.yaml:6:20: Expected `compute\.speed\[0\]` to be a number > 0, got 0/,
  ],
  'one number where a pair is due': [
    text => text.replace('peers: 4', 'compute: { speed: 3 }'),
    /^small\.yaml:6:19: Expected `compute\.speed` to be a list of 2, each a number > 0, got 3/,
  ],
  'a wrong value of a condition': [
    text => text.replace('up: 100', 'up: -1'),
    /^small\.yaml:15:26: Expected `churn\.up` to be a number > 0, got -1$/,
  ],
  'a stop at the target without a target': [
    text => text.replace('seeds: 2', 'stopAtTarget: true'),
    /^small\.yaml:5:15: Expected `stopAtTarget` to be false without a `target`, got true$/,
  ],
  'a stop at the target with tuning': [
    text => text.replace('seeds: 2', 'stopAtTarget: true\ntarget: 2\ntuning: { seed: 9 }'),
    /^small\.yaml:5:15: Expected `stopAtTarget` to be false with `tuning`/,
  ],
  'a stop at the target with a margin': [
    text => text.replace('seeds: 2', 'stopAtTarget: true\ntarget: 2\nmargin: 0.1'),
    /Expected `stopAtTarget` to be false with `margin`/,
  ],
  'a stop at the target with a measure of whole runs': [
    text => text.replace('seeds: 2', 'stopAtTarget: true\ntarget: 2\nmeasure: loss at equal time'),
    /Expected `stopAtTarget` to be false with the measure "loss at equal time"/,
  ],
  'candidates without a tuning seed': [
    text => text.replaceAll(/- name: (\w)/g, '- name: $1\n    candidates: [{}, { peers: 3 }]'),
    /Expected `tuning` to be a mapping, because the arms have candidates/,
  ],
  'arms with more candidates than others': [
    text => text.replace('- name: a', '- name: a\n    candidates: [{}, { peers: 3 }]'),
    /Expected `arms\[1\]\.candidates` to be 2, as many as the first arm has/,
  ],
  'a speed for a peer that some cell lacks': [
    text => text.replace('peers: 4', 'compute: { speeds: { peer-0003: 0.1 } }'),
    /^small\.yaml:6:22: Expected each name in `compute\.speeds` to be a site's number from 0 to 1, .*got "peer-0003"$/,
  ],
  'a measure of sites in other words': [
    text => text.replace('seeds: 2', 'measure: worst site accuracy'),
    /Expected `measure` to be .*"of the worst site"/,
  ],
  'no YAML': [() => 'name: [', /^small\.yaml:1:\d+: Not YAML/],
}

test('arms without candidates use the shared ones', t => {
  const rates = [{ run: { optimizer: { learningRate: 0.5 } } }, { run: { optimizer: { learningRate: 0.25 } } }]
  const own = '- name: a\n    candidates: [{ peers: 2 }, { peers: 3 }]'
  const text = `${SMALL.replace('- name: a', own)}\ntuning: ${JSON.stringify({ candidates: rates })}\n`
  const rateOf = (arm: string) =>
    parseExperiment(text, 'small.yaml')
      .treatments.find(treatment => treatment.arm === arm)!
      .candidates.map(({ run }) => run.optimizer.learningRate)
  t.deepEqual(rateOf('b'), [0.5, 0.25])
  t.is(rateOf('a')[0], rateOf('a')[1])
  const wrongRate = text.replace('0.25', '-1')
  t.throws(() => parseExperiment(wrongRate, 'small.yaml'), { message: /^small\.yaml:\d+:\d+: .*learningRate/ })
})

for (const [what, [change, message]] of Object.entries(wrong)) {
  test(`refuses ${what} in one line that says where`, t => {
    const error = t.throws(() => parseExperiment(change(SMALL), 'small.yaml'), { instanceOf: MurmurError })
    t.is(error.code, 'SPECIFICATION_INVALID')
    t.regex(error.message, message)
    t.false(error.message.includes('\n'))
  })
}

test('replaces a model by a recorded run, whose path is relative to the experiment', async t => {
  const folder = processFolder()
  new RecordedPeer('a', 0)
    .step(30)
    .step(40)
    .write(join(folder, 'old', 'events.jsonl'))
  const text = SMALL.replace('arms:', 'compute: { kind: trace, path: old }\nlinks: { kind: trace, path: ./old }\narms:')
  const { treatments } = await readExperiment(text, join(folder, 'small.yaml'))
  for (const { candidates } of treatments) {
    t.deepEqual(candidates[0]!.compute, { kind: 'recorded', peers: [{ offset: 0, steps: [30, 40] }] })
    t.like(candidates[0]!.links, { kind: 'measured', peers: 1 })
  }
  const digest = digestOf(treatments[0]!.candidates[0]!)
  new RecordedPeer('a', 0)
    .step(30)
    .step(50)
    .write(join(folder, 'old', 'events.jsonl'))
  const again = await readExperiment(text, join(folder, 'small.yaml'))
  t.not(digestOf(again.treatments[0]!.candidates[0]!), digest) // another recording, another cell

  writeFileSync(join(folder, 'old', 'events.jsonl'), '')
  await t.throwsAsync(readExperiment(text, join(folder, 'small.yaml')), { code: 'RECORD_INVALID', message: /old/ })
  await t.throwsAsync(readExperiment(text.replace('path: old', 'file: old'), 'small.yaml'), {
    code: 'SPECIFICATION_INVALID',
    message: /compute/,
  })
})

test('settings given beside the file have priority in every arm, and the saved file repeats them', t => {
  const overrides = ['steps=20', 'averaging.every=3'].map(text => {
    const [key, value] = text.split('=') as [string, string]
    return { key, value, from: `--set ${text}` }
  })
  const experiment = parseExperiment(SMALL, 'small.yaml', { overrides })
  const { treatments } = experiment
  for (const { arm, candidates } of treatments) {
    const algorithm = arm === 'a' ? 'pairwise' : 'diloco'
    t.like(candidates[0]!.run, { steps: 20, averaging: { algorithm, every: 3 } })
  }
  t.deepEqual(parseExperiment(savedText(experiment, new Map(), []), 'saved.yaml').treatments, treatments)
})

test('a setting that an arm cannot have is refused in one line that names both', t => {
  const overrides = [{ key: 'averaging.maxStaleness', value: '3', from: '--set averaging.maxStaleness=3' }]
  t.throws(() => parseExperiment(SMALL, 'small.yaml', { overrides }), {
    code: 'SPECIFICATION_INVALID',
    message: /^--set averaging\.maxStaleness=3 for arm a: Unknown key `averaging\.maxStaleness`.*$/,
  })
  const mixing = SMALL.replace('peers: 4', 'mixing: { topology: ring }')
  t.throws(() => parseExperiment(mixing, 'small.yaml', { overrides }), {
    code: 'USAGE',
    message: /^--set .* for arm a: it measures how a topology mixes/,
  })
})

test('overrides reach the peers, the links and the speeds, whatever their order', t => {
  const parsed = (...texts: string[]) => {
    const overrides = texts.map(text => ({ key: text.split('=')[0]!, value: text.split('=')[1]!, from: text }))
    return parseExperiment(`${SMALL}compute: { speeds: { peer-0001: 0.5 } }`, 'small.yaml', { overrides })
  }
  const { treatments } = parsed(
    'links.latency=7',
    'links.kind=uniform',
    'peers=6',
    'compute.speeds.1=0.1',
    'churn=null',
  )
  for (const { candidates } of treatments) {
    const compute = { base: 100, speeds: { 'peer-0001': 0.1 } }
    t.like(candidates[0], { peers: 6, links: { kind: 'uniform', latency: 7 }, compute, churn: null })
  }
  t.throws(() => parsed('compute.speeds.9=0.1'), { message: /^compute\.speeds\.9=0\.1 for arm a: .*"peer-0009"$/ })
})

test('selects arms', t => {
  const small = parseExperiment(SMALL, 'small.yaml')
  t.deepEqual([...new Set(onlyArms(small, ['b']).treatments.map(({ arm }) => arm))], ['b'])
  t.is(onlyArms(small, ['b', 'a']).treatments.length, small.treatments.length)
  t.throws(() => onlyArms(small, ['a', 'c']), {
    code: 'USAGE',
    message: 'There is no arm c in small; its arms are: a; b',
  })
})
