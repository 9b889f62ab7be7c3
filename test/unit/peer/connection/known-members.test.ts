import test from 'ava'
import { KnownMembers, readKnownMembers } from '../../../../src/peer/connection/known-members.ts'
import { runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { folderWith } from '../../../support/data-files.ts'

const at = (peer: string, ip = '192.0.2.1'): string => `/ip4/${ip}/tcp/1/p2p/${peer}`

test('a few live members are remembered, each by a plain address of its own', async t => {
  const paths = runPaths(folderWith({}))
  let now = 0
  const members = new KnownMembers({ now: () => now }, paths)
  const saved = (): Promise<string[]> => members[Symbol.asyncDispose]().then(() => readKnownMembers(paths))
  for (let i = 0; i < 100; i++) members.receive(`p${i}`, { addresses: [at(`p${i}`)] })
  t.is((await saved()).length, 8)
  now += 61_000
  members.receive('a', { addresses: [at('a', '10.0.0.1'), at('a')] })
  members.receive('b', { addresses: [at('other'), at('b', "it's"), at('b')] })
  t.deepEqual(await saved(), [at('b'), at('a')])
})
