import { EventEmitter } from 'node:events'
import test from 'ava'
import { Interrupt } from '../../../../src/cli/terminal/interrupt.ts'
import { isErrorCode } from '../../../../src/core/errors.ts'

function setUp() {
  const source = new EventEmitter()
  const printed: string[] = []
  let ends = 0
  let time = 1000
  const interrupt = new Interrupt({
    source,
    now: () => time,
    print: line => printed.push(line),
    end: () => {
      ends += 1
    },
  })
  const pass = (ms: number) => {
    time += ms
  }
  return { source, printed, ends: () => ends, interrupt, pass }
}

test('the first signal stops gracefully and prints what happens; the second one ends the process', t => {
  const { source, printed, ends, interrupt, pass } = setUp()
  interrupt.describeStop('writing a checkpoint')
  t.false(interrupt.signal.aborted)
  source.emit('SIGINT', 'SIGINT')
  t.true(interrupt.signal.aborted)
  t.true(isErrorCode(interrupt.signal.reason, 'CANCELLED'))
  t.deepEqual(printed, ['SIGINT: writing a checkpoint (interrupt again to exit at once)'])
  t.is(ends(), 0)
  pass(1000)
  source.emit('SIGTERM', 'SIGTERM')
  t.is(ends(), 1)
})

test('a Ctrl-C that npm forwards as well counts once', t => {
  const { source, ends, pass } = setUp()
  source.emit('SIGINT', 'SIGINT')
  pass(20)
  source.emit('SIGINT', 'SIGINT')
  t.is(ends(), 0)
  pass(200)
  source.emit('SIGINT', 'SIGINT')
  t.is(ends(), 1)
})

test('stop removes all signal listeners', t => {
  const { source, interrupt } = setUp()
  interrupt.stop()
  t.is(source.listenerCount('SIGINT') + source.listenerCount('SIGTERM') + source.listenerCount('SIGHUP'), 0)
})
