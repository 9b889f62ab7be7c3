import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { readCheckpoint, writeCheckpoint } from '../../../../src/run/checkpoint/checkpoint.ts'
import { openRunDirectory, readRunSpecification, runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { canonicalSpecification, runId } from '../../../../src/run/specification/run-id.ts'
import { withoutChoices } from '../../../../src/run/specification/unset-keys.ts'
import { placeRun } from '../../../support/open-run.ts'

const settings = (yaml: string) => withoutChoices(parseSpecification(`name: a\n${yaml}`))

function folder(t: ExecutionContext): string {
  const path = mkdtempSync(join(tmpdir(), 'murmur-place-'))
  t.teardown(() => rmSync(path, { recursive: true, force: true }))
  return join(path, 'a')
}

/** Places a run as `start` does, and leaves a checkpoint of it. */
async function train(path: string, yaml: string, step: number) {
  const { directory: where, specification } = await placeRun(path, settings(yaml))
  const directory = await openRunDirectory(where)
  await directory.claim(specification)
  const vector = new Float32Array([1, 2, step])
  const tensors = [{ name: 'w', shape: [3] }]
  await writeCheckpoint(
    directory.paths.checkpoints,
    {
      tensors,
      hosts: ['blocks-0'],
      parameters: vector,
      optimizer: { moment1: { tensors, values: vector }, moment2: { tensors, values: vector } },
      step,
      optimizerAge: step,
      tokens: 10 * step,
      othersTokens: { other: 5 * step },
      batches: [1, 2, 3, 4],
      runId: runId(specification),
      specification: canonicalSpecification(specification),
    },
    { keep: 2 },
  )
  await directory.close()
  return { where, specification }
}

const stateIn = async (directory: string) => (await readCheckpoint(runPaths(directory).checkpoints)).state

test('the same settings find their run, others continue the last one in a new directory', async t => {
  const path = folder(t)
  const first = await train(path, 'steps: 100', 100)
  const before = readFileSync(runPaths(path).specification)
  const second = await placeRun(path, settings('steps: 200'))
  t.is(second.directory, `${path}-2`)
  t.is(second.specification.parent, runId(first.specification))
  const changes = [
    { key: 'steps', from: 100, to: 200 },
    { key: 'optimizer.learningRate', from: 0.023, to: 0.021 },
    { key: 'schedule.warmup', from: 2, to: 4 },
  ]
  t.deepEqual(second.continues, { run: runId(first.specification), step: 100, changes })
  t.deepEqual(await readRunSpecification(runPaths(second.directory)), second.specification)
  t.like(await stateIn(second.directory), {
    ...(await stateIn(path)),
    runId: runId(second.specification),
    specification: canonicalSpecification(second.specification),
  })

  t.like(await placeRun(path, settings('steps: 200')), { directory: second.directory, continues: undefined })
  t.like(await placeRun(path, settings('steps: 100')), {
    directory: path,
    continues: undefined,
    continuedBy: { directory: second.directory, changes },
  })
  const third = await placeRun(path, settings('steps: 300'))
  t.like(third, { directory: `${path}-3`, continues: { run: runId(second.specification), step: 100 } })
  t.deepEqual(readFileSync(runPaths(path).specification), before)
  t.deepEqual(readdirSync(runPaths(path).checkpoints), ['checkpoint-0000000100.safetensors'])
})

test('a run that continues another one inherits what was spent of its privacy budget', async t => {
  const path = folder(t)
  const { where } = await train(path, 'steps: 100', 100)
  const kept = { settings: { epsilon: 3, clip: 0.1 }, spent: [{ rate: 0.1, noise: 1, steps: 100 }] }
  writeFileSync(runPaths(where).privacy, JSON.stringify(kept))
  const { directory } = await placeRun(path, settings('steps: 200'))
  t.not(directory, where)
  t.like(JSON.parse(readFileSync(runPaths(directory).privacy, 'utf8')), kept)
})

test('peers that stopped at different steps continue as the same run', async t => {
  const [one, other] = [folder(t), folder(t)]
  await train(one, 'steps: 100', 40)
  await train(other, 'steps: 100', 100)
  const continued = await Promise.all([one, other].map(path => placeRun(path, settings('steps: 200'))))
  t.is(runId(continued[0]!.specification), runId(continued[1]!.specification))
})

test('a budget of tokens counts what the swarm had trained on, once for all peers', async t => {
  const path = folder(t)
  const { specification } = await train(path, 'steps: 100', 100)
  const { directory } = await placeRun(path, settings('tokens: 5000'))
  const [one, other] = [0, 1].map(i => `${runId(specification)}-${i}`)
  t.like(await stateIn(directory), { step: 100, tokens: 0, othersTokens: { [one!]: 750, [other!]: 750 } })
  await t.throwsAsync(placeRun(path, settings('tokens: 1500')), {
    code: 'RUN_MISMATCH',
    message: /has finished 1500 tokens, .* ask for 1500: pass more --tokens/,
  })
})

test('another optimizer starts without state', async t => {
  const path = folder(t)
  await train(path, 'steps: 100', 50)
  const { directory } = await placeRun(path, settings('steps: 100\noptimizer: {kind: sgd}\nshards: 1'))
  const { optimizer, optimizerAge, parameters, hosts } = await stateIn(directory)
  t.deepEqual([optimizer, optimizerAge, hosts], [{}, 0, undefined])
  t.deepEqual([...parameters], [1, 2, 50])
})

test('a run that left no checkpoint makes room', async t => {
  const path = folder(t)
  const directory = await openRunDirectory(path)
  await directory.claim(settings('steps: 100'))
  await directory.close()
  t.like(await placeRun(path, settings('steps: 200')), {
    kind: 'new',
    directory: path,
    specification: settings('steps: 200'),
  })
})

test('a directory beside it that continues another run is left alone', async t => {
  const path = folder(t)
  await train(path, 'steps: 100', 50)
  await train(`${path}-2`, 'steps: 70', 70)
  t.is((await placeRun(path, settings('steps: 200'))).directory, `${path}-3`)
})

for (const [yaml, message] of [
  ['seed: 1', /holds run [0-9a-f]{32} \("a"\), which cannot continue with seed 0 -> 1: .*--directory/],
  ['model: {width: 64}', /cannot continue with model\.width 128 -> 64/],
  [
    'model: {kind: cnn}\ndata: {kind: images, images: i, labels: l}',
    /model\.kind gpt -> cnn, data\.kind text -> images/,
  ],
  ['data: {tokenizer: gpt2}', /data\.tokenizer\.kind bytes -> gpt2/],
  ['optimizer: {learningRate: 1}\nsteps: 100', /has finished 100 steps, .* ask for 100: pass more --steps/],
] as const) {
  test(`refused in one line, and nothing is written: ${JSON.stringify(yaml)}`, async t => {
    const path = folder(t)
    await train(path, 'steps: 100', 100)
    await t.throwsAsync(placeRun(path, settings(yaml)), { code: 'RUN_MISMATCH', message })
    t.deepEqual(readdirSync(join(path, '..')), ['a'])
  })
}

test('an adapter cannot continue with another base, wherever its file is', async t => {
  const path = folder(t)
  const yaml = (file: string, hash: string) =>
    `base: {file: ${file}, sha256: ${hash.repeat(64)}, bytes: 9}\nadapter: {}\ndata: {tokenizer: bytes}\nsteps: `
  await train(path, `${yaml('one.gguf', 'a')}100`, 100)
  await t.throwsAsync(placeRun(path, settings(`${yaml('one.gguf', 'b')}200`)), {
    code: 'RUN_MISMATCH',
    message: /cannot continue with base\.sha256 a+\.\.\. -> b+\.\.\.: start a new run in another --directory/,
  })
  t.is((await placeRun(path, settings(`${yaml('moved.gguf', 'a')}200`))).directory, `${path}-2`)
})
