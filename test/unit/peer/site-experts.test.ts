import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import type { Trainer } from '../../../src/compute/trainer/trainer.ts'
import { rawBytes } from '../../../src/core/bytes/raw-bytes.ts'
import type { Telemetry, TelemetryEvent } from '../../../src/core/events/telemetry.ts'
import { random } from '../../../src/core/math/random.ts'
import { memoryNetwork } from '../../../src/network/memory.ts'
import { createPeer } from '../../../src/peer/peer.ts'
import { checkpointStore } from '../../../src/run/checkpoint/directory-store.ts'
import { openForUse } from '../../../src/run/checkpoint/open-checkpoint.ts'
import { openRunDirectory } from '../../../src/run/checkpoint/run-directory.ts'
import { awakeClock } from '../../support/awake-clock.ts'
import { folderWith } from '../../support/data-files.ts'
import { expertRun, normOfB, siteFiles, siteTrainer } from '../../support/site-experts.ts'
import { tapped } from '../../support/tapped-transport.ts'
import { tinyModelFolder } from '../../support/tiny-model-folder.ts'

process.env.XDG_CACHE_HOME = folderWith({})
const ANSWERS = ['cat', 'dog', 'bird', 'the', 'cat']
const LATE_STEP = 6

/** Finds values of some vectors in traffic, at any offset. One value would occur by chance, so it looks for two neighbours. */
class Watched {
  readonly #followers = new Map<number, Set<number>>()

  add(vector: Float32Array): void {
    const words = new Uint32Array(vector.slice().buffer)
    for (let i = 1; i < words.length; i++) {
      const [first, second] = [words[i - 1]!, words[i]!]
      if (first && second) this.#followers.set(first, (this.#followers.get(first) ?? new Set()).add(second))
    }
  }

  foundIn(traffic: readonly Buffer[]): number {
    let found = 0
    for (const bytes of traffic)
      for (let at = 0; at + 8 <= bytes.length; at++)
        if (this.#followers.get(bytes.readUInt32LE(at))?.has(bytes.readUInt32LE(at + 4))) found++
    return found
  }
}

/** Sites with conflicting answers train to the end. The last one joins late, so that a whole state travels too. */
async function trainTapped(t: ExecutionContext, averaging: object, count: number) {
  const specification = await expertRun(await tinyModelFolder(t, { layers: 1, headScale: 4 }), {
    averaging,
    steps: 40,
    sites: {},
    heartbeat: { interval: 0.1, timeout: 10 },
    evaluation: { every: 10, batches: 1 },
  })
  const [network, clock, stop] = [memoryNetwork(), awakeClock(), new AbortController()]
  const [experts, shared, traffic] = [new Watched(), new Watched(), [] as Buffer[]]
  const milestone = () => Promise.withResolvers<void>()
  const [isListening, isUnderWay, hasJoined] = [milestone(), milestone(), milestone()]
  t.teardown(() => stop.abort())

  async function site(trainer: Trainer, index: number) {
    const id = `site-${index}`
    const transport = tapped(network.transport(id), ({ bytes }) => traffic.push(Buffer.from(bytes)))
    const directory = await openRunDirectory(folderWith({}))
    t.teardown(() => Promise.all([directory.close(), transport.stop(), trainer.close()]).then(() => {}))
    const isLast = index === count - 1
    const events: TelemetryEvent[] = []
    const watch = async (): Promise<void> => {
      for (const { parameters, optimizer } of [await trainer.expert!.read('now'), await trainer.expert!.read('saved')])
        for (const values of [parameters, ...Object.values(optimizer).map(each => each.values)]) experts.add(values)
    }
    const telemetry: Telemetry = {
      record(event) {
        events.push(event)
        if (event.type === 'step') void watch()
        if (!isLast || event.type !== 'state' || event.state !== 'training') return
        const fetched = trainer.allocate(trainer.layout.length)
        void trainer.snapshot(0, fetched).then(() => shared.add(fetched))
        hasJoined.resolve()
      },
    }
    // The founder slows down ever more until the last site is in. It must not stop, as some algorithms admit a site between steps.
    const throttle = async (step: () => Promise<void>): Promise<void> => {
      const late = events.filter(({ type }) => type === 'step').length - LATE_STEP
      if (late >= 0) {
        isUnderWay.resolve()
        await Promise.race([hasJoined.promise, setTimeout(500 * 2 ** Math.min(late, 10), undefined, { ref: false })])
      }
      await step()
    }
    await watch()
    await transport.start()
    if (index === 0) isListening.resolve()
    await (isLast ? isUnderWay : isListening).promise
    if (index > 0) await transport.dial('/memory/site-0', stop.signal)
    const checkpoints = checkpointStore(trainer, { directory, specification }, telemetry)
    const components = { transport, trainer, checkpoints, clock, telemetry, random: random(id) }
    const joining = index > 0 && { introducer: 'site-0', joins: true }
    await createPeer(
      { ...components, ...(index === 0 && { throttle }) },
      { specification, quorum: isLast ? 1 : count - 1, lastExchange: 60, ...joining },
    ).run(stop.signal)
    const opened = await openForUse(join(directory.paths.root, 'checkpoints'), problem => t.fail(problem.message), {
      audience: 'home',
    })
    return { trainer, transport, events, opened }
  }

  const trainers: Trainer[] = []
  for (const answer of ANSWERS.slice(0, count)) trainers.push(await siteTrainer(specification, siteFiles(answer)))
  return { sites: await Promise.all(trainers.map(site)), experts, shared, traffic }
}

const CASES = {
  pairwise: [{ algorithm: 'pairwise', every: 1, codec: 'float32' }, 3],
  fragments: [{ algorithm: 'fragments', every: 1 }, 3],
  sparse: [{ algorithm: 'sparse' }, 3],
  'all-reduce': [{ algorithm: 'all-reduce' }, 3],
  'masked all-reduce': [{ algorithm: 'all-reduce', secure: true }, 5],
} as const

for (const [name, [averaging, count]] of Object.entries(CASES))
  test.serial(`under ${name}, each site learns its own answer, and no value of an expert travels`, async t => {
    const { sites, experts, shared, traffic } = await trainTapped(t, averaging, count)
    for (const { trainer, opened } of sites) {
      t.deepEqual(opened.state.parameters, sites[0]!.opened.state.parameters)
      t.deepEqual(opened.expert!.slice(), (await trainer.expert!.read('now')).parameters)
      // The sites' answers conflict, so one model could not be mostly right at all of them.
      const { exactMatch } = (await trainer.evaluate(undefined, { answers: 12 })).metrics
      t.true(exactMatch! > 0.5, `${exactMatch}`)
      t.is(normOfB({ tensors: trainer.layout.tensors, values: (await trainer.expert!.read('first')).parameters }), 0)
    }
    t.true(sites.at(-1)!.events.find(event => event.type === 'step')!.step > 1, 'The last site has joined late')
    t.is(experts.foundIn(traffic), 0)

    // The same search finds the shared adapter, and would find two values of an expert at an odd place in a message.
    t.true(shared.foundIn(traffic) > 100)
    const [{ transport, opened }] = sites as [(typeof sites)[0]]
    await transport.publish('leak', Uint8Array.of(7, ...rawBytes(opened.expert!.subarray(-2))))
    t.is(experts.foundIn(traffic), 1)
  })
