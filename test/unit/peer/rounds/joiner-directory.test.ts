import { mkdirSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import test from 'ava'
import { ticketForAll } from '../../../../src/network/access/ticket.ts'
import { enrol } from '../../../../src/peer/rounds/enrolment.ts'
import { defaultJoinerDirectory, joinerDirectory } from '../../../../src/peer/rounds/joiner-directory.ts'
import { groupId, openRunKey } from '../../../../src/run/access/run-key.ts'
import { openRunDirectory, runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { runId } from '../../../../src/run/specification/run-id.ts'
import type { RunSpecification } from '../../../../src/run/specification/schema.ts'
import { folderWith } from '../../../support/data-files.ts'

const address = '/ip4/127.0.0.1/tcp/1'
const first = parseSpecification('steps: 1')
const second = { ...first, parent: runId(first), round: 2 }

/** Returns another id with the same first digits. */
const namesakeOf = (id: string): string => id.slice(0, 6).padEnd(32, '0')

/** Returns a function that finds a run's default directory in a new folder. */
function newFolder(host = ''): (run: string) => Promise<string> {
  const folder = folderWith({})
  return run => defaultJoinerDirectory({ run, address }, directory => join(folder, `${directory}${host}`))
}

async function store(path: string, specification: RunSpecification): Promise<void> {
  const directory = await openRunDirectory(path)
  await directory.claim(specification)
  await directory.close()
}

test("a joiner's directory has a short name, which it keeps through later rounds", async t => {
  t.is(await defaultJoinerDirectory({ run: '5f0c2a'.padEnd(32, '9'), address }), join('runs', 'joined-5f0c2a'))
  for (const stored of [first, second]) {
    const directoryOf = newFolder()
    const path = await directoryOf(runId(first))
    await store(path, stored)
    t.is(await directoryOf(runId(first)), path)
  }
})

test('a run whose short name is taken gets its whole id, and keeps it', async t => {
  const directoryOf = newFolder()
  const [taken, other] = [await directoryOf(runId(first)), namesakeOf(runId(first))]
  await store(taken, first)
  const path = await directoryOf(other)
  t.is(basename(path), other)
  mkdirSync(path)
  rmSync(taken, { recursive: true })
  t.is(await directoryOf(other), path)
})

test('an enrolled directory belongs to its organizer alone', async t => {
  const directoryOf = newFolder()
  const key = await openRunKey(runPaths(folderWith({})))
  const run = groupId(key.publicKey)
  const path = await directoryOf(run)
  mkdirSync(path, { recursive: true })
  await enrol(runPaths(path), { address, run, ticket: ticketForAll(key, run) })
  t.is(await directoryOf(run), path)
  t.not(await directoryOf(namesakeOf(run)), path)
})

for (const host of ['', '-node1'])
  for (const name of [runId(first), `joined-${runId(first).slice(0, 6)}`])
    test(`${name}${host} is resumed by its run and by the next round, and by no other run or host`, async t => {
      const directoryOf = newFolder(host)
      const find = async (run: RunSpecification): Promise<string> =>
        basename(await joinerDirectory(await directoryOf(runId(run)), runId(run), async () => run))
      const beside = async (other: string): Promise<string> => join(await directoryOf(runId(first)), '..', other)
      await store(await beside(`${name}-node2`), first)
      t.is(await find(second), `joined-${runId(second).slice(0, 6)}${host}`)
      await store(await beside(name + host), first)
      t.is(await find(first), name + host)
      t.is(await find(second), name + host)
      t.not(await find(parseSpecification('steps: 2')), name + host)
    })
