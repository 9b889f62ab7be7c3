import test from 'ava'
import { MurmurError } from '../../../../src/core/errors.ts'
import { explainInvitation } from '../../../../src/tasks/doctor/explain-invitation.ts'

test('doctor gives each kind of silent address its own remedy', t => {
  const member = new MurmurError({ code: 'PEER_UNREACHABLE', message: 'Nobody' })
  const relay = '/ip4/192.0.2.1/tcp/1/p2p/relay'
  for (const [address, problem, remedy] of [
    ['/ip4/127.0.0.1/tcp/1', 'connection refused', /inviter's machine/],
    ['/ip4/192.168.1.2/tcp/1', 'no answer in time', /private.*--bootstrap/],
    ['/ip4/192.0.2.2/tcp/1', 'no answer in time', /firewall/],
    ['/ip4/192.0.2.2/tcp/1', 'connection refused', /nothing listens/],
    [`${relay}/p2p-circuit/p2p/gone`, 'it is not connected to that relay', /has left/],
  ] as const) {
    t.regex(explainInvitation({ addresses: [{ address, problem }, { address: relay }], member })[0]!.remedy!, remedy)
  }
})

test("doctor rounds the link's figures, and prints no control character of a run's name", t => {
  const link = { roundTrip: 50.4, bandwidth: 17.38 }
  const [run, , measured] = explainInvitation({
    addresses: [],
    member: { peer: 'a', run: '\x1b[2J', path: 'direct', link },
  })
  t.false(run!.found.includes('\x1b'))
  t.regex(measured!.found, /round trip 51 ms, about 17 Mb\/s/)
})
