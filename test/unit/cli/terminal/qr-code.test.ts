import { stripVTControlCharacters } from 'node:util'
import test from 'ava'
import { encode } from 'uqr'
import { qrCode } from '../../../../src/cli/terminal/qr-code.ts'

test('the lines show every cell, in black on white on any terminal', t => {
  const url = 'https://192.168.178.23:8789/?token=0123456789abcdefghijkl'
  const lines = qrCode(url)
  for (const line of lines) t.true(line.startsWith('\u001b[38;5;16;48;5;231m') && line.endsWith('\u001b[0m'))
  const cells = lines
    .map(stripVTControlCharacters)
    .flatMap(line => [Array.from(line, each => '▀█'.includes(each)), Array.from(line, each => '▄█'.includes(each))])
  const { data, size } = encode(url, { border: 2 })
  t.deepEqual(cells.slice(0, size), data)
  t.true(lines.length <= 20 && size <= 40)
})
