import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { random } from '../../src/core/math/random.ts'
import { readReport } from '../../src/run/records/report-files.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/**
 * Split models that end worse than they once were, as real processes. If the validation text shares no byte with the
 * data, the start is best. If it is the data's letters in a random order, the loss falls at first, and then rises.
 */

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--threads', '1']
const MODEL = { layers: 2, width: 16, heads: 2, context: 16 }

const LAYOUTS = [
  ['stages', 'starting model', { model: MODEL, stages: 2 }],
  ['slices', 'model of step', { model: MODEL, slices: 2 }],
  ['sequence-routed experts', 'model of step', { model: { ...MODEL, experts: 2 } }],
  ['token-routed experts', 'starting model', { model: { ...MODEL, experts: 2, route: 'token', copyEvery: 10 } }],
] as const

for (const [name, which, layout] of LAYOUTS)
  test.serial(`a run with ${name} that ends badly delivers the ${which}`, async t => {
    const { folder, text, write } = await runFolder(t)
    const validation = join(folder, 'other.txt')
    const isStart = which === 'starting model'
    const shuffled = random('letters').shuffle([...(await readFile(text, 'utf8'))])
    await writeFile(validation, isStart ? 'съешьжеещёэтихмягкихфранцузскихбулок'.repeat(200) : shuffled.join(''))
    // Steps take milliseconds, and a busy machine misses some candidates, so the loss must be low for many of them.
    const [steps, learningRate] = isStart ? [40, 0.02] : [400, 0.008]
    const training = { steps, optimizer: { learningRate }, evaluation: { every: 20, batches: 2 } }
    const settings = { data: { paths: [text], partitions: 2 }, ...training }
    const yaml = await write('split.yaml', { ...layout, ...settings })
    const spawn = (...args: string[]) => spawnMurmur(t, args, { cwd: folder })
    const succeed = async (...args: string[]) => {
      const ended = await spawn(...args).ended
      t.is(ended.code, 0, ended.err)
      return ended
    }
    const lossOf = async (...model: string[]) =>
      (await succeed('evaluate', ...model, '--data', text, '--validation', validation)).last.validationLoss as number

    const shared = ['--validation', validation, ...NETWORK]
    const areSites = 'experts' in layout.model
    const first = spawn('start', yaml, '--directory', 'a', '--wait-for', areSites ? '2' : '1', ...shared)
    const { invitations } = await first.listening()
    const own = areSites ? ['--data', text, ...shared] : NETWORK
    const second = spawn('join', invitations[0]!, '--directory', 'b', ...own)
    for (const peer of [first, second]) {
      const { code, err } = await peer.ended
      t.is(code, 0, err)
    }
    const [a, b] = await Promise.all(['a', 'b'].map(site => readReport(join(folder, site))))
    t.truthy(a!.bestModel)
    t.is(b!.bestModel, a!.bestModel)

    const [delivered, final] = [await lossOf('a'), await lossOf('a/checkpoints')]
    const gain = Math.log(256) - delivered
    t.true(isStart ? Math.abs(gain) < 0.3 : gain > 1, `it has gained ${gain} on random weights`)
    t.true(final > delivered + 0.5)
    // The second host has collected nothing, so the snapshot is made of both directories' own shards.
    t.regex((await succeed('snapshot', 'b', 'a', '-d', 'copy')).err, new RegExp(`Using the ${which}.* in .*best`))
    t.is(await lossOf('copy'), delivered)
  })
