import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import { sha256Of } from '../../../../src/core/bytes/sha256.ts'
import { externalSpecification } from '../../../../src/peer/external/external-specification.ts'
import type { ExternalTrainer } from '../../../../src/peer/external/external-trainer.ts'
import { encodeTensorList } from '../../../../src/peer/external/tensor-list.ts'
import { joinPeer, startPeer } from '../../../../src/peer/launch.ts'
import type { Listening } from '../../../../src/peer/starting/setup/run-role.ts'
import { parseInvitation } from '../../../../src/run/access/invitation.ts'

const UNVERSIONED = '{"tensors":[{"name":"a","shape":[1]},{"name":"b","shape":[1]}],"constants":{}}'
const network = { listen: ['/ip4/127.0.0.1/tcp/0'], announce: [], bootstrap: [], mdns: false, relay: false }

/** A loop that changes nothing, and reports each step to `afterStep`. */
function idleLoop(names: readonly string[], afterStep = (): void => {}): ExternalTrainer {
  return {
    tensors: names.map(name => ({ name, shape: [1] })),
    read: (_, into) => void into.fill(1),
    add() {},
    write() {},
    async run({ from, until }, onStep, signal) {
      for (let step = from + 1; step <= until && !signal.aborted; step++) {
        onStep({ step, loss: 1 })
        afterStep()
        await delay(20)
      }
    },
  }
}

test("a new list states today's version, even without roles", t => {
  t.is(String(encodeTensorList(idleLoop(['a', 'b']))), UNVERSIONED.replace('{', '{"version":3,'))
})

test.serial('a run whose list has no version resumes under its id, and passes that list on', async t => {
  t.timeout(120_000)
  const root = await mkdtemp(join(tmpdir(), 'murmur-list-'))
  t.teardown(() => rm(root, { recursive: true }))
  const site = (name: string, external: ExternalTrainer) => ({
    external,
    network,
    directory: join(root, name),
    compute: {},
    quorum: 1,
    sinks: [],
  })
  const today = externalSpecification(idleLoop(['a', 'b']))
  const model = { kind: 'external', sha256: sha256Of(UNVERSIONED), parameters: 2 } as const
  const [begun, resumed] = [Promise.withResolvers<Listening>(), Promise.withResolvers<Listening>()]
  const [first, second] = [new AbortController(), new AbortController()]
  const stopping = idleLoop(['a', 'b'], () => first.abort())
  await startPeer(
    { ...today, model },
    { ...site('founder', stopping), onListening: async where => begun.resolve(where) },
    first.signal,
  )

  const founder = {
    ...site('founder', idleLoop(['a', 'b'])),
    onListening: async (where: Listening) => resumed.resolve(where),
  }
  const founding = startPeer(today, founder, second.signal)
  const { run, invitations } = await Promise.race([resumed.promise, founding.then(() => resumed.promise)])
  t.teardown(() => second.abort())
  t.is(run, (await begun.promise).run)
  // With its tensors in another order, the joiner has to fetch the list.
  const reversed = idleLoop(['b', 'a'], () => second.abort())
  await Promise.all([founding, joinPeer(parseInvitation(invitations[0]!), site('joiner', reversed), second.signal)])
  for (const name of ['founder', 'joiner'])
    t.is(await readFile(join(root, name, `tensors-${run}.json`), 'utf8'), UNVERSIONED)
})
