import { join } from 'node:path'
import test from 'ava'
import { exampleBatch } from '../../../../src/compute/data/examples/example-batch.ts'
import { exampleGraph } from '../../../../src/compute/replica/example-graph.ts'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import { requireTrainingMemory } from '../../../../src/compute/trainer/estimate-memory.ts'
import { openRun } from '../../../../src/compute/trainer/open-run.ts'
import type { TrainerConfig } from '../../../../src/compute/trainer/trainer-config.ts'
import { linuxFreeMemory } from '../../../../src/core/machine/linux-memory.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { fileWith, folderWith, inputs, jsonl } from '../../../support/data-files.ts'
import { tinyTrainerConfig } from '../../../support/tiny-trainer.ts'

const text = join(inputs, 'alphabet.txt')
const model = { kind: 'gpt', layers: 1, width: 16, heads: 2, context: 16 } as const

async function check(
  config: TrainerConfig,
  available: number,
  compute: TrainerConfig['own']['compute'] = {},
): Promise<void> {
  const run = await openRun(config)
  run.data.train.close()
  await requireTrainingMemory(run, { ...config, own: { ...config.own, compute } }, true, available)
}

test('a model that no machine holds is refused with both figures', async t => {
  await t.throwsAsync(buildTrainer(tinyTrainerConfig(text, { model: { ...model, width: 65_536, layers: 256 } })), {
    code: 'USAGE',
    message: /needs at least 211 TB of memory .* and [\d.]+ [MGT]B are available/,
  })
})

test('activations count, and the remedies work', async t => {
  // The logits alone: 1024 windows of 16 tokens, 256 floats each.
  const [config, logits] = [tinyTrainerConfig(text, { batch: 1024 }), 1024 * 16 * 256 * 4]
  await t.throwsAsync(check(config, logits), { message: /16\.8 MB are available: raise --micro-batches/ })
  await t.notThrowsAsync(check(config, logits, { microBatches: 8 }))
  await t.notThrowsAsync(check(config, logits, { memory: 8 * logits }))
})

test('the longest example counts, not the context', async t => {
  const short = Array.from({ length: 40 }, (_, i) => ({ prompt: `question ${i}`, completion: 'yes' }))
  const configOf = (records: object[]): TrainerConfig =>
    tinyTrainerConfig(fileWith('a.jsonl', jsonl(records)), { model: { ...model, context: 4096 } })
  await t.notThrowsAsync(check(configOf(short), 2e7))
  await t.throwsAsync(check(configOf([...short, { prompt: 'a'.repeat(2000), completion: 'no' }]), 2e7), {
    message: /longest example has 20\d\d tokens/,
  })
})

test("a container's limit counts, and its file cache is free", t => {
  const free = (files: Record<string, string>) =>
    linuxFreeMemory(folderWith({ 'proc/meminfo': 'MemFree: 1 kB\nMemAvailable:  10 kB\n', ...files }))
  const v2 = {
    'proc/self/cgroup': '0::/pod/app\n',
    'sys/fs/cgroup/pod/app/memory.max': 'max\n',
    'sys/fs/cgroup/pod/memory.max': '1000\n',
    'sys/fs/cgroup/pod/memory.current': '990\n',
    'sys/fs/cgroup/pod/memory.stat': 'file 800\nshmem 100\ninactive_file 500\nactive_file 200\n',
  }
  const v1 = {
    'proc/self/cgroup': '4:memory:/docker/abc\n0::/\n',
    'sys/fs/cgroup/memory/memory.limit_in_bytes': '1000\n',
    'sys/fs/cgroup/memory/memory.usage_in_bytes': '900\n',
    'sys/fs/cgroup/memory/memory.stat': 'inactive_file 1\ntotal_inactive_file 300\ntotal_active_file 50\n',
  }
  const ulimit = {
    'proc/self/limits': 'Max address space  5000  unlimited  bytes\n',
    'proc/self/status': 'VmRSS:\t1 kB\n',
  }
  t.deepEqual([free({}), free(v2), free(v1), free(ulimit)], [10_240, 710, 450, 3976])
})

test('compiled shapes are released for one that does not fit beside them', async t => {
  const batchOf = (length: number) =>
    exampleBatch([{ tokens: Array(length).fill(1), trained: Array.from({ length }, (_, i) => i === length - 1) }])
  const lengths = { mean: 50, longest: 100, mostTrained: 1, trainedShare: 0.1 }
  const [gradients, scratch] = [sharedFloats(1), sharedFloats(1)]
  const open = new Set<object>()
  let activationBytes = 1
  const compileTraining = async () => {
    const graph: object = { activationBytes, lossAndGradients: async () => 0, release: () => open.delete(graph) }
    open.add(graph)
    return graph
  }
  const graph = await exampleGraph({ compileTraining } as never, {} as never, { gradients } as never, {
    lengths,
    scratch,
    sample: batchOf(10),
    together: 1,
  })
  await graph.lossAndGradients(batchOf(50))
  t.is(open.size, 2)
  activationBytes = 1e15
  await graph.lossAndGradients(batchOf(100))
  t.is(open.size, 1)
})
