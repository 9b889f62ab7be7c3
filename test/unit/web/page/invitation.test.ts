import test from 'ava'
import { parseInvitation } from '../../../../src/run/access/invitation.ts'
import { admissionIn, invitationText } from '../../../../src/web/page/invitation.ts'

const run = '0123456789abcdef0123456789abcdef'

test('the address of a page becomes an invitation that peers understand', t => {
  for (const [page, address] of [
    ['http://localhost:8789/', '/dns4/localhost/tcp/8789/ws'],
    ['http://192.0.2.1/', '/ip4/192.0.2.1/tcp/80/ws'],
    ['https://192.0.2.1:8789/?x#y', '/ip4/192.0.2.1/tcp/8789/tls/ws'],
    ['https://[2001:db8::1]/', '/ip6/2001:db8::1/tcp/443/tls/ws'],
  ] as const) {
    const { address: parsed, run: named } = parseInvitation(invitationText(new URL(page), '12D3Koo', run))
    t.deepEqual([parsed, named], [`${address}/p2p/12D3Koo`, run])
  }
})

test('an admission is found in a link, in an invitation and by itself, and nowhere else', t => {
  for (const text of [run, `#${run}`, `https://192.0.2.1/#${run}`, ` /ip4/192.0.2.1/tcp/1/p2p/12D3Koo#${run} \n`]) {
    t.is(admissionIn(text), run)
  }
  t.is(admissionIn(`#${run}.ticket`), `${run}.ticket`)
  t.is(admissionIn(`> murmur join '/ip4/192.0.2.1/tcp/1#${run}.tic\n> ket'`), `${run}.ticket`)
  for (const text of ['', '#', '#heading', `${run}0`, 'https://192.0.2.1/']) t.is(admissionIn(text), undefined)
})
