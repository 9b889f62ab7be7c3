import test from 'ava'
import { SigningKey } from '../../../../src/network/access/signatures.ts'
import { encodeTicket, ticketForAll } from '../../../../src/network/access/ticket.ts'
import { ownInvitations } from '../../../../src/peer/connection/own-invitations.ts'
import {
  formatInvitation,
  introducersOf,
  isInvitation,
  parseInvitation,
} from '../../../../src/run/access/invitation.ts'

const address = '/ip4/192.0.2.1/tcp/4001/p2p/12D3KooWDMBkWTkUtTLtWU5pCJdUH4vbQtvnv9UJNkGBQrTtKmCv'
const run = '0123456789abcdef0123456789abcdef'

test('an invitation is read as it was written', t => {
  t.deepEqual(parseInvitation(formatInvitation(address, run)), { address, run })
  t.deepEqual(parseInvitation(`  ${address}\n`), { address, run: undefined })
})

test('a path is no invitation', t => {
  t.true(isInvitation(formatInvitation(address, run)))
  t.true(isInvitation('/dns4/example.org/tcp/4001'))
  for (const path of ['runs/a', '/home/anna/runs/a', './ip4/a', '/dnsmasq/a']) t.false(isInvitation(path), path)
})

test('the error for a malformed invitation shows a valid one', t => {
  const malformed = [
    '',
    '#',
    'peer',
    run,
    `#${run}`,
    `${address}#`,
    `${address}#${run}#`,
    `${address}#${run.slice(1)}`,
    `${address}#${run.toUpperCase()}`,
    `${address}#${run}0`,
    `${address},#${run}`,
    `/a,/b,/c,/d,/e#${run}`,
    '/ip4/192.0.2.1/tcp/4001',
    'https://example.org/',
    `x${address}`,
    '\u0000/ip4',
  ]
  for (const invitation of malformed) {
    const error = t.throws(
      () => parseInvitation(invitation),
      { code: 'INVITATION_MALFORMED' },
      JSON.stringify(invitation),
    )
    t.false(error!.message.includes('\n'))
    t.deepEqual((error as unknown as { details: unknown }).details, { invitation })
  }
})

test('the error for an endless text is short', t => {
  const { message } = t.throws(() => parseInvitation('x'.repeat(1e6)))!
  t.true(message.length < 1000)
})

const key = new SigningKey(new Uint8Array(32))
const ticket = Array.from({ length: 256 }, (_, i) => ticketForAll(key, run, 0, 0, new Uint8Array(16).fill(i))).find(
  each => /--.*_/.test(encodeTicket(each)),
)!

test('a signed invitation with several addresses survives mail and chats', t => {
  const alternates = ['/ip6/2001:db8::1/tcp/4001', '/dns/node-1.example.org/tcp/4001']
  const clean = formatInvitation([address, ...alternates], run, ticket)
  for (const text of [
    ...['\r\n', '\n> > ', '\n| ', '\n&gt; ', '\u00ad', '\u00a0'].map(gap => clean.replaceAll(/.{72}/g, `$&${gap}`)),
    `To join from another machine:\n  node bin/murmur.js join '${clean}'`,
    `$ npx murmur-mesh join „${clean}“.`,
    `\`\`\`bash\n${clean}\n\`\`\``,
    `(**${clean}**)!`,
    clean.replaceAll('_', '\\_'),
    clean.replaceAll('--', '—'),
  ]) {
    const parsed = parseInvitation(text)
    t.like(parsed, { address, alternates, run }, text)
    t.is(encodeTicket(parsed.ticket!), encodeTicket(ticket))
  }
})

test('an error does not repeat the ticket', t => {
  t.throws(() => parseInvitation(`x${formatInvitation(address, run, ticket)}`), { message: /cdef\.<ticket>"$/ })
})

test("a peer's invitation names its introducers and both IP versions, but no loopback", async t => {
  const own = ['ip6/2001:db8::1', 'ip4/10.0.0.1', 'ip4/10.8.0.1'].map(host => `/${host}/tcp/1/p2p/me`)
  const transport = { addresses: () => own, connected: () => [] }
  const introducers = [address, '/ip4/127.0.0.1/tcp/2']
  const [first] = await ownInvitations(transport, { run, introducers }, new AbortController().signal)
  t.is(first, `${own[0]},${address},${own[1]},${own[2]}#${run}`)
  t.deepEqual(introducersOf(parseInvitation(first!)), [own[0], address])
})
