import test from 'ava'
import { PersonalData } from '../../../../src/serve/redaction/personal-data.ts'

const data = new PersonalData(['Ann', 'Ann Lee', 'Zoë', 'C. (Junior)'])

const found = (text: string) => data.in(text).map(({ kind, start, end }) => `${kind} ${text.slice(start, end)}`)

test('addresses and numbers are found as people write them', t => {
  t.deepEqual(found('ann.lee+news@mail.example.co.uk, <jürgen@müller.de>.'), [
    'mail ann.lee+news@mail.example.co.uk',
    'mail jürgen@müller.de',
  ])
  const numbers = [
    '+49 30 901820',
    '(213) 373-4253',
    '0171/2345678',
    '612 345 678',
    '4111 1111 1111 1111',
    '378282246310005',
    '2221-1234-5678-9017', // no range of years
    '2223 0031 2200 3222',
    '0171-23-45 678', // no date
    '01.12.2024.55',
    '+49\u00a030\u202f901820',
    '030\u2011901820',
    '٠١٢٣٤٥٦٧٨٩',
  ]
  for (const number of numbers) t.deepEqual(found(`Is it ${number}?`), [`number ${number}`])
  for (const iban of ['DE89 3704 0044 0532 0130 00', 'GB29NWBK60161331926819'])
    t.deepEqual(found(iban), [`iban ${iban}`])
})

test('names are found whole, the longest first, whatever their capitals', t => {
  t.deepEqual(found('ann lee met ANN, zoë and C. (Junior), not Anna or Joann.'), [
    'name ann lee',
    'name ANN',
    'name zoë',
    'name C. (Junior)',
  ])
  t.deepEqual(new PersonalData([]).in('Ann'), [])
})

test('what is beside it, and how its letters are composed, make no difference', t => {
  t.deepEqual(found('_ann@example.org_ tel_01761234567.pdf __Ann__'), [
    'mail _ann@example.org',
    'number 01761234567',
    'name Ann',
  ])
  for (const form of ['NFC', 'NFD']) t.is(found('Zoë'.normalize(form)).length, 1, form)
})

test('dates, years, prices and short numbers stay', t => {
  t.deepEqual(
    found(
      'On 2026-12-20 or 20.12.2026 at 14:30, 1914-1918, 2026-12-20/2026-12-24, 12,000,000 for 99.95, 555 123, room 42',
    ),
    [],
  )
})

test('an address is found after 200,000 near matches', t => {
  // A quadratic pattern would take minutes.
  for (const piece of ['1', 'a', 'a.', '1-', 'A1', 'DE12 ABCD ', 'a_', '1_', 'a@a_'])
    t.is(found(`${piece.repeat(200_000)}x, bob@example.org`).at(-1), 'mail bob@example.org', piece)
})
