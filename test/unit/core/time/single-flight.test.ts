import test from 'ava'
import { SingleFlight } from '../../../../src/core/time/single-flight.ts'

test('one task runs at a time, and starts during a run are dropped', async t => {
  const flights: PromiseWithResolvers<void>[] = []
  const flight = new SingleFlight(() => {
    const under = Promise.withResolvers<void>()
    flights.push(under)
    return under.promise
  })
  await flight.idle()
  t.is(flights.length, 0)
  flight.start()
  flight.start()
  t.is(flights.length, 1)
  let idle = false
  const waiting = flight.idle().then(() => {
    idle = true
  })
  await new Promise(setImmediate)
  t.false(idle)
  flights[0]!.resolve()
  await waiting
  t.is(flights.length, 1)
  flight.start()
  t.is(flights.length, 2)
  flights[1]!.resolve()
  await flight.idle()
})

test('a caller that waited for idle can start the task', async t => {
  let runs = 0
  const flight = new SingleFlight(async () => {
    runs++
  })
  for (let i = 1; i <= 5; i++) {
    flight.start()
    await flight.idle()
    t.is(runs, i)
  }
})
