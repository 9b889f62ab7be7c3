import test from 'ava'
import type { Account } from '../../../../src/core/events/account.ts'
import type { SiteDelivery } from '../../../../src/core/events/delivery.ts'
import { holdUpOf, linkRemedy } from '../../../../src/core/mesh/hold-up.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

const FORMS = [{}, { stages: 2 }, { slices: 2 }, { model: { experts: 2 } }, { model: { experts: 4, route: 'token' } }]

test('every form of a model accepts the algorithm that a slow link is advised', t => {
  const [, algorithm] = /averaging\.algorithm=(\S+)/.exec(linkRemedy('pairwise'))!
  for (const form of FORMS)
    t.notThrows(() => parseSpecification(JSON.stringify({ ...form, averaging: { algorithm } })), JSON.stringify(form))
})

const BUSY: Account = { seconds: 60, computing: 0.98, sites: 0, network: 0, speed: 100, work: 1 }
const DELIVERY: SiteDelivery = { density: 0.1, period: 1, delivered: 1, lateSteps: 4, limit: 'link', isLow: false }

type Site = Partial<Account> & { delivery?: Partial<SiteDelivery> }

function verdictOn(...given: (Site | undefined)[]): string {
  const sites = given.map((site, i) => ({
    ...{ id: 'abc'[i]!, name: 'abc'[i]! },
    ...(site && { account: { ...BUSY, ...site }, delivery: site.delivery && { ...DELIVERY, ...site.delivery } }),
  }))
  const found = holdUpOf(sites)
  return found ? `${found.cause} of ${found.site?.id ?? 'all'}${found.isSevere ? ', severe' : ''}` : 'none'
}

const [forSites, forNetwork] = [{ sites: 0.95 }, { network: 0.95 }]
const naming = (limitedBy: string, more = {}): Site => ({ delivery: { limitedBy, ...more } })

const VERDICTS: [title: string, sites: (Site | undefined)[], verdict: string][] = [
  ['nobody waits', [{}, {}, { speed: 10 }], 'none'],
  ['all wait for one that does not', [forSites, forSites, {}], 'processor of c, severe'],
  ['they have only just begun to', [{ ...forSites, seconds: 5 }, {}], 'processor of b'],
  ['they wait for a first step', [forSites, forSites, undefined], 'processor of c, severe'],
  ['paced sites wait for a slow one', [forNetwork, forNetwork, { speed: 5 }], 'processor of c, severe'],
  [
    'one account is still of a first step',
    [
      { ...forNetwork, seconds: 7 },
      { seconds: 0, speed: 8 },
    ],
    'link of all',
  ],
  ['a slow site has restarted late', [{ ...forNetwork, seconds: 3600 }, { speed: 5 }], 'processor of b, severe'],
  ['the site that waits least is no slower', [forSites, { sites: 0.3 }, forSites], 'link of all, severe'],
  ['the awaited site waits too', [forSites, forSites, forSites], 'link of all, severe'],
  [
    'most find one path slow',
    [
      { ...forSites, slowLink: 'c' },
      { ...forSites, slowLink: 'c' },
      { ...forSites, slowLink: 'a' },
    ],
    'link of c, severe',
  ],
  ['only one finds a path slow', [{ ...forNetwork, slowLink: 'c' }, forNetwork, forNetwork], 'link of all, severe'],
  ['only one waits, for the network', [{}, {}, forNetwork], 'link of c, severe'],
  ['one takes merged updates', [{}, {}, naming('c', { takesMerged: true })], 'link of c'],
  ['each names its own link', [naming('a'), naming('b'), naming('c', { density: 0.01 })], 'none'],
  [
    'one sends little, and late',
    [naming('a'), naming('b'), naming('c', { density: 0.01, lateSteps: 12 })],
    'link of c',
  ],
]

for (const [title, sites, verdict] of VERDICTS)
  test(`the hold-up where ${title} is: ${verdict}`, t => t.is(verdictOn(...sites), verdict))
