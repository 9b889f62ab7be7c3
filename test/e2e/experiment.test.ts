import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { INTERRUPT, spawnMurmur } from '../support/murmur-process.ts'
import { processFolder, tinyTextFile } from '../support/tiny-text.ts'

const folder = processFolder()

const experiment = (steps: number) => `
name: tiny
question: Does averaging help?
baseline: none
seeds: 2
samples: 3
peers: 2
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  data: { paths: [${JSON.stringify(tinyTextFile(folder))}], partitions: 2 }
  batch: 4
  steps: ${steps}
  evaluation: { every: 1000000000, batches: 2 }
arms:
  - name: none
    run: { averaging: { algorithm: none } }
  - name: gossip
    run: { averaging: { every: 4 } }
`

test.serial('an interrupted experiment resumes', async t => {
  const path = join(folder, 'tiny.yaml')
  const directory = join(folder, 'out')
  await writeFile(path, experiment(400))
  const args = ['experiment', path, '--directory', directory, '--parallel', '1']
  const cells = join(directory, 'cells')
  // It interrupts itself: it might end while a test that has seen the first record waits for the processor.
  const preload = `
    import fs from 'node:fs/promises'
    import { syncBuiltinESMExports } from 'node:module'
    const { rename } = fs
    fs.rename = async (from, to) => {
      await rename(from, to)
      if (!to.startsWith(${JSON.stringify(cells)})) return
      fs.rename = rename
      syncBuiltinESMExports()
      ${INTERRUPT}
    }
    syncBuiltinESMExports()`
  const records = async () => (await readdir(cells)).length
  const { code, err } = await spawnMurmur(t, args, { preload }).ended
  t.is(code, 50)
  t.regex(err, /SIGINT: keeping the finished cells/)
  t.true(err.includes(`Report so far: ${join(directory, 'report.html')}`))
  t.regex(err, /\n\d of 4 cells are finished and kept; run the same command again to resume/)
  const before = await records()
  t.true(before >= 1 && before < 4, `${before}`)
  t.true((await readdir(directory)).includes('report.html'))

  const second = spawnMurmur(t, args)
  const { code: done, last } = await second.ended
  t.is(done, 0)
  t.is((last.records as unknown[]).length, 4)
  t.is(await records(), 4)
  t.deepEqual(last.figures, [join(directory, 'figures', 'loss-tokens.svg')])
  t.regex(await readFile(last.report as string, 'utf8'), /Does averaging help\?/)
})

test.serial('refuses an invalid experiment in one line', async t => {
  const missing = await spawnMurmur(t, ['experiment', 'no-such']).ended
  t.is(missing.code, 2)
  t.regex(missing.err, /^murmur: No file or built-in experiment is called no-such; built in are attacks, .*\n$/)
  const near = await spawnMurmur(t, ['experiment', 'straglers']).ended
  t.regex(near.err, /is called straglers \(did you mean stragglers\?\); built in are/)
  const path = join(folder, 'wrong.yaml')
  await writeFile(path, experiment(10).replace('samples: 3', 'samples: few'))
  const wrong = await spawnMurmur(t, ['experiment', path]).ended
  t.is(wrong.code, 10)
  t.regex(wrong.err, /wrong\.yaml:6:10: Expected `samples` to be an integer/)
})

test.serial('fails if every cell fails, but not if only some do', async t => {
  const path = join(folder, 'impossible.yaml')
  const arms = ['hypercube', 'ring'].map(name => ({ name, mixing: { topology: name, rounds: 3 } }))
  await writeFile(path, JSON.stringify({ name: 'impossible', question: 'Which mixes?', seeds: 1, peers: 3, arms }))
  const args = ['experiment', path, '--directory', join(folder, 'impossible'), '--parallel', '1']
  const all = await spawnMurmur(t, [...args, '--arm', 'hypercube']).ended
  t.is(all.code, 54, all.err)
  t.regex(all.err, /^murmur: Every cell has failed\. hypercube, seed 1: hypercube needs .* power of two, got 3$/m)
  t.is((await spawnMurmur(t, args).ended).code, 0)
})

test.serial('lists the built-in experiments', async t => {
  const { code, last } = await spawnMurmur(t, ['experiment', 'list']).ended
  t.is(code, 0)
  const listed = last as unknown as { name: string; seconds: number }[]
  const names = listed.map(({ name }) => name)
  for (const name of ['sync-vs-gossip', 'stragglers', 'churn', 'non-iid', 'compression', 'staleness', 'hierarchy']) {
    t.true(names.includes(name), name)
  }
  for (const { name, seconds } of listed) t.true(seconds > 1 && seconds < 1e6, `${name}: ${seconds} s`)
})
