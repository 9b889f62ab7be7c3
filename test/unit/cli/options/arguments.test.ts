import test from 'ava'
import { address, integer, layers, number, withOperandLast } from '../../../../src/cli/options/arguments.ts'

test('integers and numbers are accepted within their bounds only', t => {
  t.is(integer(1)('12'), 12)
  t.is(number(0)('0.5'), 0.5)
  for (const text of ['0', '-1', '1.5', 'x', '', ' ', '1e400', 'NaN', '99999999999999999999']) {
    t.throws(() => integer(1)(text), { message: 'Expected an integer >= 1.' })
  }
  for (const text of ['-0.1', 'x', '', 'Infinity']) {
    t.throws(() => number(0)(text), { message: 'Expected a number >= 0.' })
  }
  t.throws(() => integer(1, 64)('65'), { message: 'Expected an integer >= 1 and <= 64.' })
  t.throws(() => number(0, 1)('1.1'), { message: 'Expected a number >= 0 and <= 1.' })
})

test('an address is a port, or a host and a port', t => {
  t.deepEqual(address('8080'), { host: undefined, port: 8080 })
  t.deepEqual(address('0.0.0.0:80'), { host: '0.0.0.0', port: 80 })
  t.deepEqual(address('[::1]:0'), { host: '::1', port: 0 })
  for (const text of ['', 'localhost', 'localhost:', ':80', '::1:80', '99999', 'http://localhost:80']) {
    t.throws(() => address(text), { message: /such as 8080/ }, text)
  }
})

test('layers are one, or the first and the last of several', t => {
  t.deepEqual(layers('8-29'), { first: 8, count: 22 })
  t.deepEqual(layers('8'), { first: 8, count: 1 })
  for (const text of ['', '9-8', '-8', '8-', '1.5', 'all'])
    t.throws(() => layers(text), { message: /such as 8-29/ }, text)
})

test('a file or an invitation after --dashboard is not its port', t => {
  const parsed = (line: string): string => withOperandLast(line.split(' ')).join(' ')
  t.is(parsed('demo --dashboard run.yaml --data a b'), 'demo --dashboard --data a b -- run.yaml')
  t.is(parsed('join --serve /ip4/127.0.0.1/tcp/1'), 'join --serve -- /ip4/127.0.0.1/tcp/1')
  for (const line of ['demo --dashboard 80 run.yaml', 'demo --dashboard --data=a.json']) t.is(parsed(line), line)
})
