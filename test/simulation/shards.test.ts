import { createHash } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import test, { type ExecutionContext } from 'ava'
import { systemClock } from '../../src/core/time/clock.ts'
import { AuditLog } from '../../src/run/audit/audit-log.ts'
import type { CopyStore } from '../../src/run/checkpoint/copy-store.ts'
import { runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { resultLines } from '../../src/run/records/result-text.ts'
import { canonicalSpecification, runId } from '../../src/run/specification/run-id.ts'
import { notComparedText } from '../../src/tasks/facts/report-text.ts'
import { readProtection } from '../../src/tasks/facts/site-protection.ts'
import { statementOf, statementText } from '../../src/tasks/facts/statement.ts'
import { folderWith } from '../support/data-files.ts'
import { mixedTextFile } from '../support/mixed-text.ts'
import { type Host, ShardHosts } from '../support/shard-hosts.ts'
import { tinySpecification } from '../support/swarm-in-process.ts'
import { processFolder } from '../support/tiny-text.ts'

const text = mixedTextFile(processFolder())
const model = { layers: 1, width: 8, heads: 1, context: 8 }
const FORMS = {
  stage: { model, stages: 2 },
  slice: { model: { ...model, heads: 2 }, slices: 2 },
  expert: { model: { ...model, context: 48, experts: 2 } },
}

const runOf = (form: object, steps: number) =>
  tinySpecification(text, {
    steps,
    batch: 2,
    averaging: { every: 10 },
    heartbeat: { interval: 1, timeout: 5 },
    evaluation: { every: steps, batches: 4 },
    checkpoint: { every: 10 },
    ...form,
  })

const FULL_DISK: CopyStore = { write: () => Promise.reject(new Error('full')), read: async () => undefined }

/** a hosts part 0, and b part 1 until it crashes. */
async function loseB(swarm: ShardHosts, step = 25): Promise<void> {
  await swarm.start('a', 0, { quorum: 2 })
  await swarm.start('b', 1, { quorum: 2 })
  await swarm.until(() => swarm.hosts.b.step >= step)
  swarm.hosts.b.kill()
}

async function endWithOneModel(t: ExecutionContext, ...hosts: Host[]): Promise<void> {
  await Promise.all(hosts.map(({ ended }) => ended))
  for (const { result } of hosts) {
    t.like(result, { model: hosts[0]!.result.model, shards: hosts[0]!.result.shards, remedy: null })
    t.is(result.sharedWith.length, hosts.length - 1)
  }
}

test.serial("a site's statement names every host of a later stage, and no report has a row for one", async t => {
  const run = runOf({ model: { ...model, layers: 3 }, stages: 3 }, 10)
  const { a, b, c } = await ShardHosts.play(run, async (swarm, hosts) => {
    for (const [part, name] of (['a', 'b', 'c'] as const).entries()) await swarm.start(name, part, { quorum: 3 })
    await endWithOneModel(t, ...Object.values(hosts))
  })
  const reports = [a, b, c].map(host => host.all('report').at(-1)!)
  for (const { sites } of reports) t.is(sites.map(({ name }) => name).join(), 'a')

  // The site calls only b, so its own calls alone must tell that its activations reach c.
  const paths = runPaths(folderWith({}))
  await writeFile(paths.specification, canonicalSpecification(run))
  const log = new AuditLog(
    { clock: systemClock, warn: error => t.fail(error.message) },
    { path: paths.audit, peer: 'id-a', run: runId(run) },
  )
  await log.start()
  for (const event of a.all('calls')) if (event.role === 'initiator') log.write({ ...event, time: 0, by: 'id-a' })
  await log.close()
  const statement = statementOf((await readProtection(paths.root, run, reports[0]))!, { isInternal: true })
  t.regex(statementText(statement), /id-b\): received activations.*\n.*id-c\): received activations/)

  const twoSites = { ...reports[0]!, sites: [reports[0]!.sites[0]!, { ...reports[0]!.sites[0]!, id: 'id-d' }] }
  t.regex(notComparedText(twoSites, run, { directory: 'run', self: 'id-a' })!, /To find out/)
  t.is(notComparedText(twoSites, run, { directory: 'run', self: 'id-b' }), undefined)
})

for (const [kind, form] of Object.entries(FORMS)) {
  const part = `${kind}-1`

  test.serial(`a new host goes on from the copy of a crashed ${kind}, and all end with one hash`, async t => {
    await ShardHosts.play(runOf(form, 60), async (swarm, { a, b, c }) => {
      await loseB(swarm)
      await swarm.until(() => a.warnings('part-unhosted')[0])
      for (const host of [a, b]) t.is(host.all('shard-copy').findLast(({ shard }) => shard === part)?.holder, 'id-a')
      const { steps, parameters } = (await a.copies.read(part))!
      t.true(steps >= 19, `a copy of step ${steps}`)
      t.regex(
        a.warnings('part-unhosted')[0]!,
        new RegExp(`^${part} has no host while b is away. a has a copy of step ${steps}:`),
      )
      await swarm.start('a', 0) // the copy outlives its holder's process
      await swarm.start('c', 1, { introducer: 'id-a' })
      await endWithOneModel(t, a, c)
      const shareOfA = (host: Host) =>
        host
          .all('report')
          .at(-1)!
          .sites.find(({ name }) => name === 'a')!.share
      if (kind !== 'expert') t.deepEqual([a, c].map(shareOfA), [1, 1])
      t.is(c.checkpoints[0]!.step, steps)
      t.deepEqual(c.checkpoints[0]!.parameters.slice(-parameters.length), parameters.slice())
      t.like(a.result.shards!.at(-1), { name: part, version: 0, host: { name: 'c' } })
    })
  })

  if (kind === 'slice') continue

  test.serial(`without a copy of the ${kind}, the run waits for its host by name`, async t => {
    await ShardHosts.play(runOf(form, 60), async (swarm, { a, b, c }) => {
      a.copies = FULL_DISK
      swarm.resets[part] = 1 // an order that the host outlives permits nothing later
      await loseB(swarm, 30)
      await swarm.time.sleep(10_000)
      const { step } = a
      await swarm.start('c', 1, { introducer: 'id-a' })
      await swarm.time.sleep(120_000)
      t.deepEqual([a.step, c.step], [step, 0])
      t.is(b.warnings('part-not-copied').length, 1)
      t.deepEqual(
        b.all('shard-copy').map(({ holder }) => holder),
        [null],
      )
      for (const host of [a, c]) {
        t.regex(host.warnings('part-unhosted').join(), /no member has a recent copy, so the run waits for b\./)
        t.like(host.all('waiting').at(-1)!.wait, { reason: 'away', sites: [{ name: 'b' }] })
      }
      await swarm.start('b', 1)
      await endWithOneModel(t, a, b, c)
      t.true(c.checkpoints[0]!.step >= 20)
      t.is(a.result.shards!.at(-1)!.version, 0)
    })
  })

  test.serial(`the organizer's reset of the ${kind} is in every result, and binds its former host`, async t => {
    await ShardHosts.play(runOf(form, 80), async (swarm, { a, b, c }) => {
      a.copies = FULL_DISK
      await loseB(swarm, 35)
      await swarm.start('c', 1, { introducer: 'id-a' })
      await swarm.time.sleep(60_000)
      swarm.resets[part] = 1
      await swarm.until(() => c.step >= 3)
      const life = b.checkpoints.length
      await swarm.start('b', 1)
      await endWithOneModel(t, a, b, c)
      t.is(c.checkpoints[0]!.step, 0)
      t.true(b.checkpoints[life]!.step < 20, 'it has taken the new version')
      for (const { result } of [a, b, c]) t.regex(resultLines(result).join(), new RegExp(`The organizer reset ${part}`))
    })
  })
}

test.serial('nobody moves to a stage whose only copy lacks most of its steps', async t => {
  await ShardHosts.play(runOf(FORMS.stage, 1000), async (swarm, { a, b, c }) => {
    for (const name of ['a', 'b', 'c'] as const)
      await swarm.start(name, Number(name === 'b'), { quorum: 3, moves: () => true })
    await swarm.until(() => b.step >= 5)
    for (const { copies } of [a, c]) copies.write = FULL_DISK.write
    await swarm.until(() => b.step >= 40)
    b.kill()
    t.truthy(await a.copies.read('stage-1'))
    t.is(await Promise.race([a.ended, c.ended, swarm.time.sleep(200_000).then(() => 'both wait')]), 'both wait')
  })
})

test.serial(
  'without a final mean, hosts of one stage name different models, and the collector the one that it has',
  async t => {
    const { a, b, c } = await ShardHosts.play(runOf(FORMS.stage, 15), async (swarm, hosts) => {
      for (const name of ['a', 'c', 'b'] as const)
        await swarm.start(name, Number(name !== 'a'), { quorum: 3, finalMean: false })
      await Promise.all(Object.values(hosts).map(({ ended }) => ended))
    })
    const sha256 = (data: Float32Array | string) => createHash('sha256').update(data).digest('hex')
    t.is(
      a.result.model,
      sha256(`stage-0 ${sha256(a.checkpoints.at(-1)!.parameters)}\nstage-1 ${sha256(a.collected.get('stage-1')!)}\n`),
    )
    t.is(b.result.model, a.result.model)
    t.deepEqual(c.result.sharedWith, [])
  },
)

for (const [unheard, seconds] of [
  [['id-c'], 4],
  [['id-a', 'id-c'], 20],
] as const)
  test.serial(
    `a returning host takes its successor's stage, though it hears ${unheard} only after ${seconds} s`,
    async t => {
      await ShardHosts.play(runOf(FORMS.stage, 200), async (swarm, { a, b, c }) => {
        await loseB(swarm, 10)
        a.copies.write = FULL_DISK.write
        await swarm.start('c', 1, { introducer: 'id-a' })
        await swarm.until(() => c.step >= 40)
        swarm.network.partition([['id-b'], unheard])
        await swarm.start('b', 1)
        await swarm.time.sleep(1000 * seconds)
        swarm.network.heal()
        await b.transport!.dial(c.transport!.addresses()[0]!, new AbortController().signal)
        await swarm.until(() => b.all('exchange').some(({ outcome }) => outcome === 'ok'))
        t.true(b.step >= 40, `it averages at step ${b.step}`)
      })
    },
  )

const DELAYS: Record<string, (swarm: ShardHosts, hosts: ShardHosts['hosts']) => Promise<void>> = {
  'returns near the end': async (swarm, { a }) => {
    await loseB(swarm)
    await swarm.until(() => a.step >= 180)
    await swarm.start('b', 1)
  },
  'sleeps through most of the run': async (swarm, { a, b }) => {
    await swarm.start('a', 0)
    await swarm.start('b', 1)
    await swarm.until(() => b.step >= 25)
    b.stepMs = 80_000
    swarm.network.partition([['id-a'], ['id-b']])
    await swarm.time.sleep(1000)
    b.stepMs = 500
    await swarm.until(() => a.step >= 180)
    swarm.network.heal()
  },
  'is three times as slow': async (swarm, { b }) => {
    b.stepMs *= 3
    await swarm.start('a', 0)
    await swarm.start('b', 1)
  },
  'returns after the end, and trains alone at first': async (swarm, { a, b }) => {
    await loseB(swarm)
    await a.ended
    await swarm.start('b', 1)
    await swarm.until(() => b.step >= 50)
    await swarm.start('a', 0)
  },
}

for (const [name, delay] of Object.entries(DELAYS))
  test.serial(`an expert whose host ${name} makes all its steps, and the finished one stays as it is`, async t => {
    const { a, b } = await ShardHosts.play(runOf(FORMS.expert, 200), async (swarm, hosts) => {
      await delay(swarm, hosts)
      await endWithOneModel(t, hosts.a, hosts.b)
    })
    t.is(new Set(b.all('step').map(({ step }) => step)).size, 200)
    t.deepEqual(
      a.result.shards!.map(({ steps }) => steps),
      [200, 200, 200],
    )
    t.deepEqual(b.warnings('catch-up-refused'), [])
    const losses = a.all('evaluation').flatMap(({ step, loss }) => (step === 200 ? loss : []))
    t.true(losses.at(-1)! < losses[0]! + 0.01, losses.join())
  })

test.serial('a result names the expert that the model lacks, and its host', async t => {
  const { a } = await ShardHosts.play(runOf(FORMS.expert, 50), async (swarm, { a }) => {
    await loseB(swarm)
    await a.ended
  })
  t.like(a.all('report').at(-1)!.shards!.at(-1), { name: 'expert-1', hash: null })
  t.regex(resultLines(a.result).join('\n'), /incomplete: it lacks expert-1 \(last at b, step 2\d\)\.\nTo complete it/)
})

test.serial(
  'a finished split run that is started again alone keeps its hash, and a healthy one warns of nothing',
  async t => {
    await ShardHosts.play(runOf(FORMS.expert, 20), async (swarm, { a, b }) => {
      await swarm.start('a', 0, { quorum: 2 })
      await swarm.start('b', 1, { quorum: 2 })
      await endWithOneModel(t, a, b)
      await swarm.start('a', 0)
      await endWithOneModel(t, a, b)
      t.deepEqual([...a.all('warning'), ...b.all('warning')], [])
    })
  },
)

for (const isLost of [false, true])
  test.serial(
    `a mixture ends with the same parameters everywhere${isLost ? ', though a host dies just before' : ''}`,
    async t => {
      const mixture = { model: { ...model, experts: 3, route: 'token', copyEvery: 5, feedback: true } }
      await ShardHosts.play(runOf(mixture, 30), async (swarm, { a, b, c }) => {
        for (const [i, name] of (['a', 'b', 'c'] as const).entries()) await swarm.start(name, i, { quorum: 3 })
        await swarm.until(() => c.step >= 28)
        if (isLost) c.kill()
        await endWithOneModel(t, a, b, ...(isLost ? [] : [c]))
        t.deepEqual(a.checkpoints.at(-1)!.parameters, b.checkpoints.at(-1)!.parameters)
      })
    },
  )

test.serial('copies take at most 5% of a slow link', async t => {
  const [bandwidth, copies] = [0.1, [] as { at: number; bytes: number }[]]
  const form = { model: { ...FORMS.expert.model, width: 48 }, averaging: { algorithm: 'none' } }
  const play = async (swarm: ShardHosts, { a, b }: ShardHosts['hosts']) => {
    a.stepMs = b.stepMs = 2000
    a.copies.write = async (_, { parameters }) =>
      void copies.push({ at: swarm.time.now(), bytes: parameters.byteLength })
    await swarm.start('a', 0)
    await swarm.start('b', 1)
    await swarm.until(() => copies.length === 3)
  }
  await ShardHosts.play(runOf(form, 1000), play, { kind: 'uniform', latency: 5, up: bandwidth })
  const share = (8 * copies[0]!.bytes) / (1000 * bandwidth * (copies[2]!.at - copies[1]!.at))
  t.log(share)
  t.true(share > 0.025 && share <= 0.05)
})

test.serial('a run that is extended waits for the hosts of all experts again', async t => {
  await ShardHosts.play(runOf(FORMS.expert, 50), async (swarm, { a, b }) => {
    await loseB(swarm)
    a.kill()
    // The first checkpoint of the longer run has no progress.
    for (const { checkpoints } of [a, b]) checkpoints.push({ ...checkpoints.at(-1)!, progress: undefined })
    const before = a.all('step').length
    await swarm.start('a', 0)
    await swarm.time.sleep(30_000)
    t.is(a.all('step').length, before)
    await swarm.start('b', 1)
    await endWithOneModel(t, a, b)
  })
})

test.serial('a host that leaves in the middle of a copy hands over its last step', async t => {
  const latency = 100
  // The host leaves during each message of the transfer.
  for (const trips of [3.5, 4.5, 5.5, 6.5, 7.5]) {
    const play = async (swarm: ShardHosts, { a, b }: ShardHosts['hosts']) => {
      await swarm.start('a', 0)
      await swarm.start('b', 1)
      b.stepMs = 50
      b.onOpen = protocol => {
        if (protocol.includes('/keep/')) void swarm.time.sleep(trips * latency).then(b.stop)
      }
      await b.ended
      t.deepEqual(b.warnings('shard-lost'), [], `after ${trips} trips`)
      t.is((await a.copies.read('expert-1'))?.steps, b.step)
    }
    await ShardHosts.play(runOf(FORMS.expert, 1000), play, { kind: 'uniform', latency })
  }
})
