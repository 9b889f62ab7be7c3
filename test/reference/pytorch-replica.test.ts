import type { ExecutionContext } from 'ava'
import { PythonWorker } from '../../src/compute/pytorch/python-worker.ts'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import { folderWith } from '../support/data-files.ts'
import { PYTORCH_ON_CPU, withPython } from '../support/references.ts'
import { relativeError } from '../support/relative-error.ts'
import { expertRun, siteFiles, siteTrainer } from '../support/site-experts.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

Object.assign(process.env, PYTORCH_ON_CPU, { XDG_CACHE_HOME: folderWith({}) })
const { signal } = new AbortController()
const files = siteFiles('cat')

/** The requests to Python, each with the bytes that went with it and that came back. */
const requests = new Map<PythonWorker, string[]>()
const { request } = PythonWorker.prototype
PythonWorker.prototype.request = async function (this: PythonWorker, ...given: Parameters<typeof request>) {
  const [task, , init] = given
  const reply = await request.apply(this, given)
  const back = reply.bytes.length + (init?.into?.byteLength ?? 0)
  requests.set(this, [...(requests.get(this) ?? []), `${task} ${init?.values?.byteLength ?? 0} ${back}`])
  return reply
} as typeof request

async function requestsOf(task: () => Promise<unknown>): Promise<string[]> {
  requests.clear()
  await task()
  return [...requests.values()].flat()
}

async function open(t: ExecutionContext, settings: object, ...backends: ('cpu' | 'pytorch')[]): Promise<Trainer[]> {
  const optimizer = { kind: 'adamw', learningRate: 0.002 }
  const run = await expertRun(await tinyModelFolder(t), { optimizer, steps: 50, gradientClip: 0.1, ...settings })
  const trainers: Trainer[] = []
  for (const backend of backends) {
    const trainer = await siteTrainer(run, { ...files, compute: { backend, threads: 1 } })
    t.teardown(() => trainer.close())
    // Moments are pooled from step 20 on.
    trainer.scaleSteps!({ pooledSites: 4, norms: { common: 0.2, spike: 0.3 } })
    trainers.push(trainer)
  }
  return trainers
}

async function losses(trainer: Trainer, until: number): Promise<number[]> {
  const found: number[] = []
  await trainer.run(until, ({ loss }) => found.push(loss), signal)
  return found
}

/** Moves what a checkpoint holds. */
async function handOver(from: Trainer, to: Trainer): Promise<void> {
  await to.restore(await from.save())
  await to.expert?.write(await from.expert!.read('saved'))
}

const plain = { adapter: { rank: 2 } }

for (const [name, settings] of Object.entries({
  AdamW: plain,
  'an expert': {},
  "Nesterov's SGD": { ...plain, optimizer: { kind: 'sgd', learningRate: 0.1, nesterov: true, weightDecay: 0.05 } },
})) {
  withPython(`with ${name}, losses are the engine's, also after a resume on the other backend`, async t => {
    const [engine, torch, other] = (await open(t, settings, 'cpu', 'pytorch', 'cpu')) as [Trainer, Trainer, Trainer]
    const expected = await losses(engine, 45)
    const found = await losses(torch, 25)
    await handOver(torch, other)
    found.push(...(await losses(other, 35)))
    await handOver(other, torch)
    found.push(...(await losses(torch, 45)))
    t.true(expected.at(-1)! < 0.97 * expected[0]!, `${expected}`)
    t.true(Math.max(...expected.map((loss, i) => Math.abs(loss - found[i]!))) < 1e-4)
    const [ours, theirs] = [await torch.save(), await engine.save()]
    t.true(relativeError(ours.parameters, theirs.parameters) < 1e-3)
    for (const [vector, { values }] of Object.entries(theirs.optimizer))
      t.true(relativeError(ours.optimizer[vector]!.values, values) < 1e-3, vector)
    for (const withoutExpert of [false, true]) {
      const [a, b] = await Promise.all([torch, engine].map(each => each.evaluate(signal, { withoutExpert })))
      t.true(Math.abs(a!.loss - b!.loss) < 1e-4)
    }
  })
}

withPython("exchanges change the device's vectors as they change the engine's, and steps move none", async t => {
  const trainers = await open(t, plain, 'pytorch', 'cpu')
  const torch = trainers[0]!
  t.deepEqual(await requestsOf(() => losses(torch, 2)), ['update 0 8', 'update 0 8'])
  t.regex((await requestsOf(() => torch.evaluate(signal))).join(), /^validate 0 \d+$/)
  t.deepEqual(await requestsOf(() => torch.evaluate(signal)), [])

  const [offset, length] = [7, torch.layout.length - 20]
  const filled = (value: (i: number) => number) => {
    const vector = sharedFloats(length)
    vector.set(vector.map((_, i) => value(i)))
    return vector
  }
  const delta = filled(i => 0.01 * Math.sin(i))
  const found: Float32Array[][] = []
  for (const trainer of trainers) {
    await losses(trainer, 2)
    const before = await trainer.evaluate(signal)
    await trainer.apply(offset, delta, 0.5, true)
    const moved = await trainer.evaluate(signal)
    await losses(trainer, 3)
    const { slope } = await trainer.apply(offset, delta, -2, true)
    const moments = { first: delta, second: filled(i => 1e-4 * (1 + Math.cos(i))) }
    await trainer.mixMoments!(offset, moments, { first: 0.25, second: 0.5 })
    await trainer.addMoments!(offset, moments)
    const read = { first: sharedFloats(length), second: sharedFloats(length), parameters: sharedFloats(length) }
    await trainer.readMoments!(offset, read)
    await trainer.snapshot(offset, read.parameters)
    const scored = await trainer.score!(new Float32Array(trainer.layout.length), { captures: false }, signal)
    const changes = [moved, scored!, await trainer.evaluate(signal)].map(({ loss }) => loss - before.loss)
    found.push([...Object.values(read), Float32Array.of(slope!), Float32Array.from(changes)])
  }
  for (const [i, expected] of found[1]!.entries()) t.true(relativeError(found[0]![i]!, expected) < 0.01, `${i}`)
})

withPython('a snapshot that follows the moments waits for no step, and misses no delta', async t => {
  const [torch] = (await open(t, plain, 'pytorch')) as [Trainer]
  const [first, second, values, later] = [1, 2, 3, 4].map(() => sharedFloats(torch.layout.length))
  await losses(torch, 1)
  await torch.readMoments!(0, { first: first!, second: second! })
  t.deepEqual(await requestsOf(() => torch.snapshot(0, values!)), [])
  t.deepEqual(values, (await torch.save()).parameters)
  for (const change of [() => torch.apply(0, first!, 1), () => losses(torch, 2)]) {
    await torch.readMoments!(0, { first: first!, second: second! })
    await change()
    await torch.snapshot(0, later!)
    t.deepEqual(later, (await torch.save()).parameters)
  }
})

withPython('under all-reduce the gradient crosses, but an unchanged adapter is not sent again', async t => {
  const [torch] = (await open(t, { ...plain, averaging: { algorithm: 'all-reduce' } }, 'pytorch')) as [Trainer]
  const bytes = 4 * torch.layout.length
  const step = (until: number) => torch.run(until, Boolean, signal, async () => {})
  t.deepEqual(await requestsOf(() => step(1)), [`gradients ${bytes} ${bytes + 4}`])
  t.regex((await requestsOf(() => torch.evaluate(signal))).join(), new RegExp(`^evaluate ${bytes} \\d+$`))
  t.deepEqual(await requestsOf(() => step(2)), [`gradients 0 ${bytes + 4}`])
})
