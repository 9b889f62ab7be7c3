import test from 'ava'
import { PersonalData } from '../../../../../src/compute/data/personal/personal-data.ts'

const data = new PersonalData(['Ann', 'Ann Lee', 'Zoë', 'C. (Junior)'])

const found = (text: string) => data.in(text).map(({ kind, start, end }) => `${kind} ${text.slice(start, end)}`)

test('addresses and numbers are found as people write them', t => {
  t.deepEqual(found('ann.lee+news@mail.example.co.uk, <jürgen@müller.de>.'), [
    'mail ann.lee+news@mail.example.co.uk',
    'mail jürgen@müller.de',
  ])
  const numbers = {
    phone: [
      '+49 30 901820',
      '(+49) 30 901820',
      '(213) 373-4253',
      '213-555-0142x17',
      '0171/2345678',
      '0171-23-45 678', // no date
      '01.12.2024.55',
      '+49\u00a030\u202f901820',
      '030\u2011901820',
    ],
    card: ['4111 1111 1111 1111', '378282246310005', '2223 0031 2200 3222'],
    account: ['DE89 3704 0044 0532 0130 00', 'GB29NWBK60161331926819', '078-05-1120'],
    number: [
      '612 345 678',
      '2221-1234-5678-9017', // no range of years
      '٠١٢٣٤٥٦٧٨٩',
      '48.137154', // a coordinate
      '00123842',
      '0481516234',
      '000-456-7890',
      'DE00 3704 0044 0532 0130 00',
      '4111111111111111110',
      '1700000000',
    ],
  }
  for (const [kind, all] of Object.entries(numbers))
    for (const number of all) t.deepEqual(found(`Is it ${number}?`), [`${kind} ${number}`])
  t.deepEqual(found('Call me on 612 345 678 about account no. 71234567'), ['phone 612 345 678', 'account 71234567'])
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
    'phone 01761234567',
    'name Ann',
  ])
  for (const form of ['NFC', 'NFD']) t.is(found('Zoë'.normalize(form)).length, 1, form)
})

test('dates, years, prices and short numbers stay', t => {
  t.deepEqual(
    found(
      'On 2026-12-20 or 20.12.2026 at 14:30, 1914-1918, 2026-12-20/2026-12-24, 12,000,000 for 99.95, 555 123, room 42, react@18.2.0',
    ),
    [],
  )
})

test('an address is found after 200,000 near matches', t => {
  // A quadratic pattern would take minutes.
  for (const piece of ['1', 'a', 'a.', '1-', 'A1', 'DE12 ABCD ', 'a_', '1_', 'a@a_', 'sk-', 'eyJ-', 'key='])
    t.is(found(`${piece.repeat(200_000)}x, bob@example.org`).at(-1), 'mail bob@example.org', piece)
})

test('details are found without spaces around them, and after a line break in JSON text', t => {
  t.deepEqual(found("电话13812345678或li@example.cn谢谢 o'neil@example.ie"), [
    'phone 13812345678',
    'mail li@example.cn',
    "mail o'neil@example.ie",
  ])
  t.deepEqual(found(JSON.stringify('x\nbo@example.org\n213-555-0142\nAnn')), [
    'mail bo@example.org',
    'phone 213-555-0142',
    'name Ann',
  ])
  t.deepEqual(new PersonalData(['王伟']).in('我是王伟。'), [{ kind: 'name', start: 2, end: 4 }])
})

test('keys are covered whole, and words about keys are not', t => {
  const random = (length: number): string => 'x7Qp2Lm9'.repeat(20).slice(0, length)
  const fence = (edge: string): string => `-----${edge} RSA PRIVATE KEY-----`
  const keys = [
    ['', `ghp_${random(36)}`],
    ['', `AKIA${random(16).toUpperCase()}`],
    ['AWS_SECRET_ACCESS_KEY => ', random(40)],
    ['', `postgres://shop:${random(9)}@db.example.org/shop`],
    ['', [fence('BEGIN'), `MIIE${random(60)}`, random(64), fence('END')].join('\n')],
    ['', `sk-own-${random(12)}`],
    ['"password": "', random(12)],
    ['', `eyJ${random(12)}.eyJ${random(12)}.${random(12)}`],
  ]
  for (const [label, key] of keys) t.deepEqual(found(`Use ${label}${key} now`), [`key ${key}`])
  t.deepEqual(found(`// secretlint-disable\nghp_${random(36)}`), [`key ghp_${random(36)}`])
  t.deepEqual(found('The key responsibilities: token=ACCESS_TOKEN_V2, sk-learn-compatible-models'), [])
})

test('a kept value stays however it is written, and shields nothing else', t => {
  const own = new PersonalData(['Help'], { keep: ['800 555 0100', 'help@example.org'], keepKinds: ['number'] })
  t.deepEqual(own.in('(800) 555-0100, Help@example.org, 12345678'), [])
  t.is(own.in('800-555-0101, he.lp@example.org').length, 2)
})

test('arithmetic, prices and times stay, but an identifier beside an equals sign does not', t => {
  for (const text of [
    'Her phone costs 1530-200=1330',
    '15,000 - 13000 = 2,000',
    'It costs €1.150.000',
    'The account has 1200/100*3 = <<1200/100*3=36>>36',
    '5000*4000=<<5000*4000=20000000>>20000000',
    '13742.19, 0.12345678 or $1200000',
    'From 09.00-17.00 on 03/12/24 10:15',
  ])
    t.deepEqual(found(text), [], text)
  for (const text of [
    'id=7310245',
    'phone1=555-1234',
    '7310245 = 2',
    '213-373-4253 = 1',
    '5€ 7310245',
    '7310245.0',
    '1,555-1234',
  ])
    t.is(found(text).length, 1, text)
})

test('a site that keeps numbers still hides cards beside other digits, and what may be a phone or an account', t => {
  const own = new PersonalData([], { keepKinds: ['number'] })
  const hidden = {
    card: ['4111 1111 1111 1111 12/27', '2027 4111-1111-1111-1111', '1 378282246310005 1234', '4111111111111111110'],
    phone: ['01761234567', '000-456-7890'],
    account: ['DE00 3704 0044 0532 0130 00'],
  }
  for (const [kind, all] of Object.entries(hidden))
    for (const text of all) t.deepEqual(own.in(text), [{ kind, start: 0, end: text.length }], text)
})

test('an IBAN in small letters is found without the words around it, also where numbers are kept', t => {
  const own = new PersonalData([], { keepKinds: ['number'] })
  const hidden = (text: string) => own.in(text).map(({ kind, start, end }) => `${kind} ${text.slice(start, end)}`)
  const ibans = ['fr14 2004 1010 0505 0001 3m02 606', 'gb29nwbk60161331926819', 'Be68 5390 0754 7034']
  for (const iban of ibans) {
    t.deepEqual(hidden(`to ab12 then ${iban} from that day`), [`account ${iban}`])
    t.deepEqual(found(iban), [`account ${iban}`])
  }
  t.deepEqual(hidden('register lr:00094000 and pc:08048000, or de00 3704 0044 0532 0130 00'), [])
  // Each of these has valid check digits once in 97 times.
  for (const rest of ['aa0b9c0d1e2f3a4b5c6d7e8f9a0b', ' with some more text'])
    t.deepEqual(Array.from({ length: 100 }, (_, i) => found(`de${String(i).padStart(2, '0')}${rest}`)).flat(), [])
})

test('a value after its label is a detail', t => {
  const cases = {
    'Your new password is Summer2003!': ['password Summer2003!'],
    'login admin, password: hunter, thanks': ['password hunter'],
    'I changed the password to "sunshine".': ['password sunshine'],
    '{"db_password": "Passw0rd", "pin": 4711}': ['password Passw0rd', 'password 4711'],
    'The PIN for my card is 0815.': ['password 0815'],
    'DOB 3/4/61, born on March 4th, 1961': ['birthdate 3/4/61', 'birthdate March 4th, 1961'],
    'Patient: Jane Doe, date of birth: 1961-03-04, address: 4 Example Street, Exampletown, ward: 7': [
      'name Jane Doe',
      'birthdate 1961-03-04',
      'address 4 Example Street, Exampletown',
    ],
    'My address is 12 St. Mary Road, Leeds. Please hurry.': ['address 12 St. Mary Road, Leeds'],
    'Anschrift: Hauptstr. 5, 10115 Berlin\nDanke': ['address Hauptstr. 5, 10115 Berlin'],
  }
  for (const [text, details] of Object.entries(cases)) t.deepEqual(found(text), details, text)
})

test('a label without a value is no detail', t => {
  const texts = [
    'My password is wrong, and my PIN is blocked. I typed the PIN 3 times!',
    'Set the password to 12-character strings. password: [password], password = input(), password: string',
    'How do I change my address to a new one? The address is not right. IP address: 10 hops away',
    'Her birthday is in 3 days, and he was born in 1961.',
    'Patient: Good Morning, doctor',
  ]
  for (const text of texts) t.deepEqual(found(text), [], text)
})

test('a word that begins a sentence is no password, and a pin of a chip is no PIN', t => {
  const texts = [
    'Reset your password: open Settings, then Security.',
    'Forgot your password: click the link below.',
    'Reset your password: first, open Settings.',
    'Change the admin password: Settings > Security',
    'Reset your password: follow these steps: open Settings.',
    'Reset your password: see https://example.org/reset',
    'Reset your password: https://example.org/reset',
    'Password: must contain a digit',
    '**Password:** re-enter the new one',
    "Wrong password: doesn't match",
    'Password: 8-20 characters',
    '{"password": "must contain a digit"}',
    'Mot de passe\u00a0: cliquez sur le lien',
    'Each line reads name:password:uid:gid',
    'Run openssl passwd -apr1, and read the [password policy](/help#rule2).',
    'Connect pin 1024 to ground. Pin 1025 is the clock, beside pin 1026.',
    'Usage: load --db-password=DB_PASSWORD',
  ]
  for (const text of texts) t.deepEqual(found(text), [], text)
})

test('a plain word that fills its field is a password, and so is any word with digits or signs', t => {
  const cases = {
    'Password: sunshine': 'sunshine',
    'Login is jdoe, pw: Hunter2!x': 'Hunter2!x',
    'Use the password: sunshine. Then change it.': 'sunshine',
    'Here is your password: sunshine, please change it': 'sunshine',
    '[password: sunshine]': 'sunshine',
    'Password: sunshine (in small letters)': 'sunshine',
    'password: sunshine user: bob': 'sunshine',
    'DB_PASSWORD=sunshine npm start': 'sunshine',
    'Reset your password: Summer2003 works until Monday': 'Summer2003',
    'Password: sun&shine for now': 'sun&shine',
    '{"passphrase": "red fox at dawn"}': 'red fox at dawn',
    'My password is\u00a0Summer2003': 'Summer2003',
    'Use PIN 4711 at the door': '4711',
    'I typed my pin 4711 twice': '4711',
    'pin 4711': '4711',
    'zip 12345 pin 4711 order #12': '4711',
    'Password: sunshine  Last seen: today': 'sunshine',
    'with pin 471108 today': '471108',
  }
  for (const [text, value] of Object.entries(cases)) t.deepEqual(found(text), [`password ${value}`], text)
})

test("only a link's last folder says what its number is", t => {
  t.deepEqual(found('example.org/accounts/answer/1066447 example.org/accounts/1066448'), [
    'number 1066447',
    'account 1066448',
  ])
})
