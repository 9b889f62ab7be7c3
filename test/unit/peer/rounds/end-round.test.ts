import test, { type ExecutionContext } from 'ava'
import { SigningKey } from '../../../../src/network/access/signatures.ts'
import { ticketForOne } from '../../../../src/network/access/ticket.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import { announce, readAnnouncement } from '../../../../src/peer/rounds/announcement.ts'
import { endRound } from '../../../../src/peer/rounds/end-round.ts'
import { noteEnrolledSite } from '../../../../src/peer/rounds/enrolled-sites.ts'
import { startAnnouncer } from '../../../../src/peer/rounds/organize.ts'
import { resultOf } from '../../../../src/peer/rounds/round-result.ts'
import { TransferAudit } from '../../../../src/peer/training/recording/transfer-audit.ts'
import { groupId } from '../../../../src/run/access/run-key.ts'
import { runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { currentRound, finishedRound, writeAdopted } from '../../../../src/run/checkpoint/stored-rounds.ts'
import { canonicalSpecification, runId } from '../../../../src/run/specification/run-id.ts'
import { readProtection } from '../../../../src/tasks/facts/site-protection.ts'
import { folderWith } from '../../../support/data-files.ts'
import { specificationOfRound, writeRound } from '../../../support/finished-round.ts'
import { until } from '../../../support/until.ts'

const key = new SigningKey()
const group = groupId(key.publicKey)
const { signal } = new AbortController()
const specification = specificationOfRound(2)
const run = runId(specification)

/** How a site stands in round 2: a model's digit followed by the others that finished with it, `training`, or `away`. */
type Stand = string

/** Round 1 ended with model 1. Site a organizes. */
async function secondRound(t: ExecutionContext, minimum: number, { a, ...others }: Record<string, Stand>) {
  const network = memoryNetwork()
  const resources = new AsyncDisposableStack()
  t.teardown(() => resources.disposeAsync())
  const round = {
    number: 2,
    run,
    specification: canonicalSpecification(specification),
    addresses: [],
    deadline: 0,
    minimum,
    isOver: false,
  }
  const open = async (name: string, stand: Stand, knows: string[] = []) => {
    const paths = runPaths(folderWith({}))
    const [digit, ...sharedWith] = stand
    await writeRound(runPaths(`${paths.root}/rounds/1`), 1)
    await writeAdopted(paths.root, { model: '1'.repeat(64), round: 1 })
    await writeRound(paths, 2, { digit: Number(digit) || null, sharedWith })
    await announce(paths, key, { round })
    for (const peer of knows) await noteEnrolledSite(paths, { peer, name: peer, serial: '', seenAt: 0 })
    const audit = resources.use(new TransferAudit(paths, error => t.fail(error.message)))
    const transport = resources.adopt(network.transport(name), each => each.stop())
    await transport.start()
    const addresses = knows.map(peer => `/memory/${peer}`)
    const enrolment = {
      group,
      publicKey: key.publicKey,
      key,
      addresses,
      ticketOf: (peer: string) => ticketForOne(key, group, peer),
    }
    const own = Number(digit)
      ? { finished: await resultOf(await finishedRound(paths.root, 2)) }
      : { state: () => ({ kind: 'training', run }) as const }
    return {
      paths,
      key,
      announcer: await startAnnouncer(transport, { paths, enrolment, name, audit, ...own }, resources),
    }
  }
  const present = Object.entries(others).filter(([, stand]) => stand !== 'away')
  const sites = await Promise.all(present.map(([name, stand]) => open(name, stand)))
  const organizer = await open('a', a!, Object.keys(others))
  await until(async () => organizer.announcer.heard().length === present.length)
  return { organizer, sites }
}

const cases: [
  title: string,
  minimum: number,
  stands: Record<string, Stand>,
  occasion: Parameters<typeof endRound>[1],
  signed: string | undefined,
  current: string,
][] = [
  ['the sites finished without the organizer', 3, { a: 'training', b: '2c', c: '2b' }, 'beginning', '2', '2'],
  ['the organizer finished apart from the sites', 1, { a: '7', b: '2c', c: '2b' }, 'trained', '2', '2'],
  [
    'the organizer finished alone, and has not heard the sites',
    3,
    { a: '7', b: 'away', c: 'away' },
    'trained',
    undefined,
    '1',
  ],
  ['the sites are still away a week later', 3, { a: '7', b: 'away', c: 'away' }, 'beginning', '1', '1'],
  ['too few finished together', 3, { a: '2b', b: '2a', c: 'away' }, 'trained', '1', '1'],
  ['two sites name a third that is away', 4, { a: 'training', b: '2cd', c: '2bd', d: 'away' }, 'beginning', '2', '2'],
  [
    'one site names all others for its own model',
    2,
    { a: '2b', b: '2a', c: '7de', d: 'away', e: 'away' },
    'trained',
    '2',
    '2',
  ],
  ['most sites still train', 1, { a: 'training', b: '7', c: 'training', d: 'training' }, 'beginning', undefined, '1'],
  [
    'a waiting organizer has heard one of three sites',
    1,
    { a: 'training', b: '7', c: 'away', d: 'away' },
    'waiting',
    undefined,
    '1',
  ],
]

for (const [title, minimum, stands, occasion, ...expected] of cases)
  test(`the signed model, if ${title}`, async t => {
    const { organizer } = await secondRound(t, minimum, stands)
    await endRound(organizer, occasion, signal)
    const { adopted, round } = (await readAnnouncement(organizer.paths))!
    t.deepEqual([adopted?.model[0], (await currentRound(organizer.paths.root))?.model[0]], expected)
    t.is(round?.isOver, adopted !== undefined)
  })

test('a result that only one site reports is neither signed nor discarded', async t => {
  const { organizer } = await secondRound(t, 3, { a: 'training', b: '2c', c: 'away' })
  await t.throwsAsync(endRound(organizer, 'beginning', signal), { message: /^Only b reports.*no answer came from c/ })
  t.false((await readAnnouncement(organizer.paths))?.round?.isOver)
})

test("a site's statement names whoever fetched its model between rounds", async t => {
  const { organizer, sites } = await secondRound(t, 2, { a: 'training', b: '2' })
  await endRound(organizer, 'beginning', signal)
  const recipients = async () => (await readProtection(sites[0]!.paths.root, specification, undefined))!.recipients
  await until(async () => (await recipients()).length > 0)
  t.deepEqual(
    (await recipients()).map(({ peer, fetchedBytes }) => [peer, fetchedBytes > 1000]),
    [['a', true]],
  )
})
