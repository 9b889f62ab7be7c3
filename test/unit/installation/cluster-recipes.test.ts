import { spawnSync } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { parse } from 'yaml'
import { duration } from '../../../src/cli/options/arguments.ts'
import { folderWith } from '../../support/data-files.ts'

const deployed = (path: string): string => join(import.meta.dirname, '../../../deploy', path)
const read = (path: string): string => readFileSync(deployed(path), 'utf8')
const withBash = process.platform === 'win32' ? test.skip : test

/** Runs one task of an array with `echo` in place of murmur. Returns its place in the run, or why it was refused. */
function task(shared: string, index: number, array: readonly number[]): string {
  const ofArray = { ID: index, MIN: array[0], MAX: array.at(-1), COUNT: array.length }
  const slurm = Object.entries(ofArray).map(([name, value]) => [`SLURM_ARRAY_TASK_${name}`, `${value}`])
  const env = { PATH: process.env.PATH, MURMUR: 'echo', SLURM_JOB_ID: '1', ...Object.fromEntries(slurm) }
  const { status, stdout, stderr } = spawnSync('bash', [deployed('slurm/murmur.sbatch'), shared], {
    env,
    encoding: 'utf8',
  })
  if (status !== 0) return `${status}: ${stderr}`
  return stdout.match(/--wait-for 1|(?<=\/)task\d+|(?<=partitions=)\d+|--partition \d+/g)!.join(', ')
}

withBash('a retried Slurm task keeps its directory and partition, and waits for the others', t => {
  const shared = folderWith({})
  t.is(task(shared, 3, [1, 2, 3, 4]), 'task2, 4, --partition 2')
  for (const retried of [[3], [1, 3], [1, 2, 3]]) t.is(task(shared, 3, retried), 'task2, 4, --partition 2')
  t.is(task(shared, 1, [1]), 'task0, 4, --partition 0')
  t.is(task(folderWith({}), 0, [0]), '--wait-for 1, task0, 1, --partition 0')
})

withBash('a Slurm array may grow, but no task takes a place that the run lacks', t => {
  const shared = folderWith({})
  t.regex(task(shared, 2, [0, 2]), /^2: .*without gaps/)
  task(shared, 1, [0, 1])
  t.regex(task(shared, 2, [2]), /^2: .*has the tasks 0-1/)
  t.is(task(shared, 2, [0, 1, 2]), 'task2, 3, --partition 2')
  t.is(task(shared, 1, [1]), 'task1, 3, --partition 1')
})

withBash('a Slurm run without a record of its array resumes only as a whole', t => {
  const shared = folderWith({})
  for (const index of [0, 1]) task(shared, index, [0, 1])
  rmSync(join(shared, 'array'))
  t.regex(task(shared, 1, [1]), /^2: .*whole array/)
  t.is(task(shared, 1, [0, 1]), 'task1, 2, --partition 1')
})

test("the chart's Jobs outlast a weekend in a queue, and give up on whatever stops the systemd unit", t => {
  const { training } = parse(read('helm/murmur/values.yaml'))
  t.true(duration(training.waitTimeout) * (training.retries + 1) >= duration('3d'))
  const final: number[] = parse(/FailJob[\s\S]*?values: (.*)/.exec(read('helm/murmur/templates/training.yaml'))![1]!)
  const ofUnit = /RestartPreventExitStatus=(.*)/.exec(read('systemd/murmur-site.service'))![1]!.split(' ').map(Number)
  t.deepEqual([...new Set(ofUnit).difference(new Set(final))], [])
  // A busy, absent or late partner may come yet.
  t.true(new Set(final).isDisjointFrom(new Set([14, 17, 21, 25, 29, 50, 51])))
})
