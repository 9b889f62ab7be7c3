import { readFileSync } from 'node:fs'
import test from 'ava'
import { openData } from '../../../../../src/compute/data/registry.ts'
import { clusterText, learnCluster } from '../../../../../src/compute/data/routing/cluster-text.ts'
import { assignEvenly } from '../../../../../src/compute/data/routing/even-clusters.ts'
import { expertBatches, sortBatches } from '../../../../../src/compute/data/routing/expert-batches.ts'
import { fromBatch } from '../../../../../src/compute/data/routing/routed-batch.ts'
import { BYTES_PER_EXPERT, PREFIX, Router } from '../../../../../src/compute/data/routing/router.ts'
import { byteTokenizer } from '../../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { random } from '../../../../../src/core/math/random.ts'
import { isSum, mixedTextFile, sums, withExperts } from '../../../../support/mixed-text.ts'
import { processFolder, tinyText } from '../../../../support/tiny-text.ts'
import { tinyTrainerConfig } from '../../../../support/tiny-trainer.ts'

const SHAPE = { batchSize: 4, context: 48 }
const text = mixedTextFile(processFolder())
const config = tinyTrainerConfig(text, {
  model: { kind: 'gpt', layers: 1, width: 16, heads: 2, context: SHAPE.context },
})

const { own } = await withExperts(config, [0])
const { router: content } = own.experts!

const rows = (batch: Int32Array) =>
  Array.from({ length: SHAPE.batchSize }, (_, row) => batch.subarray(row * SHAPE.context, (row + 1) * SHAPE.context))

test('a router finds the kinds of text by itself, and is the same every time', async t => {
  t.is(content.length, 2 * BYTES_PER_EXPERT)
  const again = await withExperts(config, [1])
  t.deepEqual(content, again.own.experts!.router)
  const router = new Router(content, byteTokenizer)
  const expertOf = (text: string) => router.route(byteTokenizer.encode(text))
  const words = expertOf('turn as one without a leader while ')
  t.is(expertOf('birds watches only seven neighbours'), words)
  t.is(expertOf('12+30=42;7+9=16;49+1=50;3+3=6;'), 1 - words)
  t.is(expertOf(`leader while each bird watches on${'1+1=2;'.repeat(20)}`), words, `only ${PREFIX} tokens count`)
})

test('every expert gets about as many sequences, though nine tenths of the text are of one kind', t => {
  const [experts, count] = [4, 400]
  const bytes = count * SHAPE.context
  const tokens = byteTokenizer.encode(tinyText(0.9 * bytes) + sums(0.1 * bytes))
  const sequences = Array.from({ length: count }, (_, i) => tokens.subarray(i * SHAPE.context, (i + 1) * SHAPE.context))
  const router = new Router(clusterText(sequences, experts, byteTokenizer, random('skewed')), byteTokenizer)
  const routed = sequences.map(sequence => router.route(sequence))
  for (let expert = 0; expert < experts; expert++) {
    const share = routed.filter(each => each === expert).length / count
    t.log(share)
    t.true(Math.abs(share - 1 / experts) < 0.02, `expert ${expert} has ${share}`)
  }
})

test('a cluster that is cheapest for all takes only its share: those that would lose most elsewhere', t => {
  t.deepEqual(assignEvenly([1, 4, 2, 3].map(other => Float64Array.of(0, other))), [1, 0, 1, 0])
})

test("a text of one's own becomes the cluster of its expert", async t => {
  const verses = byteTokenizer.encode('(a (b (c d) e) f) '.repeat(200))
  const sequences = Array.from({ length: 50 }, (_, i) => verses.subarray(i * SHAPE.context, (i + 1) * SHAPE.context))
  const [before, after] = [0, 1].map(expert => {
    const router = new Router(learnCluster(content, expert, sequences, byteTokenizer), byteTokenizer)
    return router.route(sequences[7]!)
  })
  t.deepEqual([before, after], [0, 1])
})

test('training batches have sequences of one hosted expert each', async t => {
  const router = new Router(content, byteTokenizer)
  const tokens = byteTokenizer.encode(readFileSync(text, 'utf8'))
  const sequence = {
    length: tokens.length,
    read: (at: number, into: Int32Array) => into.set(tokens.subarray(at, at + into.length)),
    close() {},
  }
  const part = { tokens: sequence, segments: [{ start: 0, length: tokens.length }] }
  for (const hosted of [[1], [0, 1]]) {
    const batches = expertBatches(part, SHAPE, random('batches'), { router, hosted })
    const seen = new Set<number>()
    for (let i = 0; i < 20; i++) {
      const { inputs, expert } = fromBatch(batches.next())
      seen.add(expert)
      for (const row of rows(inputs.inputs as Int32Array)) t.is(router.route(row), expert)
    }
    t.deepEqual([...seen].toSorted(), hosted)
  }
})

test('sorted batches weigh every sequence equally', async t => {
  const router = new Router(content, byteTokenizer)
  const data = await openData(config.data)({
    directory: '/',
    ...SHAPE,
    partition: { index: 0, count: 2 },
    seed: 7,
    validationBatches: 5,
    cache: { directory: own.cache },
  })
  data.train.close()
  const mean = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0) / values.length
  const sumOf = (row: Int32Array) => row.reduce((sum, token) => sum + token, 0)
  const expected = mean(data.validation.flatMap(batch => rows(batch.inputs as Int32Array).map(sumOf)))
  const sorted = sortBatches(data.validation, SHAPE, router).map(fromBatch)
  const weights = sorted.reduce((sum, { weight }) => sum + weight, 0)
  t.is(weights, data.validation.length)
  const found = sorted.reduce(
    (sum, { inputs, weight }) => sum + weight * mean(rows(inputs.inputs as Int32Array).map(sumOf)),
    0,
  )
  t.true(Math.abs(found / weights - expected) < 1e-9)
  for (const { inputs, expert } of sorted) {
    const kinds = new Set(rows(inputs.inputs as Int32Array).map(row => isSum(row.subarray(0, PREFIX))))
    t.is(kinds.size, 1, `expert ${expert} has both kinds of text`)
  }
})
