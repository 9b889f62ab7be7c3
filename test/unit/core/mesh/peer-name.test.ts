import test from 'ava'
import { PEER_NAME, peerNameOf } from '../../../../src/core/mesh/peer-name.ts'

test('a name has letters, digits, a few signs and inner spaces, and nothing that controls a terminal', t => {
  for (const name of ['anna', 'Büro 2', 'gpu_01.lab-3', '猫', 'दिल्ली', 'ศิริราช', 'சென்னை', 'Bu\u0308ro'])
    t.regex(name, PEER_NAME)
  for (const name of [
    '',
    ' a',
    'a ',
    'a\u001b[2J',
    'a\nb',
    'a\u202eb',
    'a (b)',
    '\u0301a',
    `a${'\u0301'.repeat(5)}`,
    'a'.repeat(65),
  ])
    t.notRegex(name, PEER_NAME)
})

test("a peer is named after its host's first label", t => {
  t.is(peerNameOf('annas-macbook.local'), 'annas-macbook')
  t.is(peerNameOf('lab pc'), 'lab-pc')
  t.is(peerNameOf('दिल्ली.local'), 'दिल्ली')
  t.is(peerNameOf(''), 'peer')
})
