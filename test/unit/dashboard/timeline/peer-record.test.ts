import test from 'ava'
import { addObservation, newPeer } from '../../../../src/dashboard/timeline/peer-record.ts'
import { steps } from '../../run/records/events.ts'

test("a peer's loss in a short run is near that of its latest steps", t => {
  const events = steps(40).map(event => ({ ...event, loss: event.step <= 5 ? 10 : 0 }))
  const { recentLoss } = events.reduce(addObservation, newPeer('own', 0))
  t.true(recentLoss! < 0.001, `${recentLoss}`)
})
