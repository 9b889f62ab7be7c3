import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { readReport } from '../../src/run/records/report-files.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/** Split models whose training only harms them, as real processes: the validation text shares no byte with the data. */

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--threads', '1']
const MODEL = { layers: 2, width: 16, heads: 2, context: 16 }

const LAYOUTS = {
  stages: { model: MODEL, stages: 2 },
  slices: { model: MODEL, slices: 2 },
  'sequence-routed experts': { model: { ...MODEL, experts: 2 } },
  'token-routed experts': { model: { ...MODEL, experts: 2, route: 'token', copyEvery: 10 } },
}

for (const [name, layout] of Object.entries(LAYOUTS))
  test.serial(`a run with ${name} that ends worse than it began delivers its starting model`, async t => {
    const { folder, text, write } = await runFolder(t)
    const validation = join(folder, 'other.txt')
    await writeFile(validation, 'съешьжеещёэтихмягкихфранцузскихбулок'.repeat(200))
    const settings = { data: { paths: [text], partitions: 2 }, steps: 40, optimizer: { learningRate: 0.02 } }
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
    t.true(Math.abs(delivered - Math.log(256)) < 0.3, `${delivered} is not the loss of random weights`)
    t.true(final > delivered + 0.5)
    // The second host has collected nothing, so the snapshot is made of both directories' own shards.
    t.regex((await succeed('snapshot', 'b', 'a', '-d', 'copy')).err, /Using the starting model in .*best/)
    t.is(await lossOf('copy'), delivered)
  })
