import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { createRun, trainAlone } from '../../../../src/peer/launch.ts'
import { storedRuns } from '../../../../src/run/checkpoint/successor.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { runId } from '../../../../src/run/specification/run-id.ts'
import type { RunSpecification } from '../../../../src/run/specification/schema.ts'
import { folderWith } from '../../../support/data-files.ts'

const FILE = 'model: {layers: 1, width: 16, heads: 1}\ndata: {tokenizer: bytes}\nsteps: 2\nevaluation: {batches: 1}\n'
const parsed = (more = '', file = FILE): RunSpecification => parseSpecification(file + more)
const longer = (steps: number, more = ''): RunSpecification => parsed(more, FILE.replace('steps: 2', `steps: ${steps}`))

async function train(directory: string, run: RunSpecification, weights?: string): Promise<RunSpecification[]> {
  const init = { directory, weights, compute: { backend: 'cpu', threads: 1 } as const, sinks: [] }
  await trainAlone(run, init, new AbortController().signal)
  return await storedRuns(directory)
}

/** Trains a run as a murmur with other defaults would have: it has `others`, but its user asked only for `FILE`. */
async function withOtherDefaults(others: Partial<RunSpecification>) {
  const directory = join(folderWith({}), 'run')
  const { choices, ...settings } = parsed()
  const [run] = await train(directory, { ...settings, ...others })
  await writeFile(join(directory, 'request.json'), JSON.stringify({ run: runId(run!), settings: choices!.written }))
  return { directory, run: run! }
}

test('an unchanged request resumes the stored run, whatever its defaults were', async t => {
  const { directory, run } = await withOtherDefaults({ batch: 3 })
  const before = await readFile(join(directory, 'run.yaml'), 'utf8')
  t.deepEqual(await train(directory, parsed()), [run])
  t.is(await readFile(join(directory, 'run.yaml'), 'utf8'), before)
})

test("a changed request gets today's defaults, but keeps the model and the algorithm", async t => {
  const { model, averaging } = parsed(
    'averaging: {algorithm: sparse}',
    FILE.replace('heads: 1', 'heads: 1, context: 32'),
  )
  const { directory } = await withOtherDefaults({ batch: 3, model, averaging })
  const [, next] = await train(directory, longer(4))
  t.like(next, { steps: 4, batch: 8, model: { context: 32 }, averaging: { algorithm: 'sparse' } })
  await t.throwsAsync(train(directory, parsed('', FILE.replace('layers: 1, ', ''))), { message: /model.layers 1 -> 4/ })
})

test('what a program changes in a parsed specification is part of its request', async t => {
  const directory = join(folderWith({}), 'run')
  await train(directory, parsed())
  t.like((await train(directory, { ...parsed(), steps: 3 }))[1], { steps: 3 })
  t.is((await train(directory, parsed())).length, 2)
})

test('a forgotten --secure does not resume an earlier run without masks', async t => {
  const directory = join(folderWith({}), 'run')
  await train(directory, parsed())
  await train(directory, longer(3, 'averaging: {secure: true}'))
  await t.throwsAsync(train(directory, parsed()), { message: /has finished 3 steps/ })
})

test('trained weights get a rate for fine-tuning, which stays when the command no longer names them', async t => {
  const [first, directory] = [join(folderWith({}), 'run'), join(folderWith({}), 'run')]
  const rates = (runs: RunSpecification[]): number[] => runs.map(({ optimizer }) => optimizer.learningRate)
  t.deepEqual(rates(await train(first, parsed())), [0.19])
  await train(directory, parsed(), first)
  await train(directory, parsed())
  t.deepEqual(rates(await train(directory, longer(4))), [0.0063, 0.0063])
  t.deepEqual(rates(await train(folderWith({}), parsed('optimizer: {learningRate: 0.1}'), first)), [0.1])
})

test('weights for a run that was created without them are a question', async t => {
  const directory = join(folderWith({}), 'run')
  await createRun(parsed(), { directory }, new AbortController().signal)
  await t.throwsAsync(train(directory, parsed(), 'pretrained'), { message: /--learning-rate 0\.0063; if not.* 0\.19/ })
})
