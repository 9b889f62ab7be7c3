import test from 'ava'
import type { Account } from '../../../../src/core/events/account.ts'
import { unlearnedSites } from '../../../../src/core/mesh/held-out.ts'

function site(loss: number, { lowest = Math.min(2.3, loss), first = 2.3, work = 1 } = {}): { account: Account } {
  const heldOut = { step: 100, loss, first, lowest }
  return { account: { seconds: 60, computing: 1, sites: 0, network: 0, speed: 1, work, heldOut } }
}

const isNamed = (odd: { account: Account }, others = [site(0.3), site(0.4)]): boolean =>
  unlearnedSites([odd, ...others]).includes(odd)

test('data is not learned if its held-out loss has never fallen, while most others have', t => {
  t.true(isNamed(site(2.6)))
  t.false(isNamed(site(2.2)), 'a hard task')
  t.false(isNamed(site(2.6, { lowest: 0.5 })), 'it was learned once')
  t.false(isNamed(site(2.6, { work: 0.6 })), 'its work is lacking')
  t.false(isNamed(site(0.12, { first: 0.1, lowest: 0.1 })), 'the base knew it already')
  t.false(isNamed(site(2.6), [site(0.3)]), 'one other site is no majority')
  t.false(isNamed(site(4), [site(0.3), site(2.4), site(2.5)]), 'the model learns little anywhere')
})
