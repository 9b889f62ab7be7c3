import test from 'ava'
import { SendWindow } from '../../../../src/network/libp2p/send-window.ts'

/** Two ends that never run out of data, on a path with unlimited queues, in modelled time. Pongs queue behind the other end's data. */
function saturatedPath(roundTripMs: number, senders: 1 | 2) {
  let now = 0
  const events: { at: number; run(): void }[] = []
  const freeAt = [0, 0]
  const cross = (from: number, run: () => void) => {
    const at = Math.max(now, freeAt[from]!) + roundTripMs / 2
    events.splice(events.findLastIndex(event => event.at <= at) + 1, 0, { at, run })
  }
  const windows: SendWindow[] = Array.from({ length: senders }, (_, end) => {
    const ping = () => cross(end, () => cross(1 - end, () => windows[end]!.onPong()))
    return new SendWindow({ now: () => now, ping, keepAliveRtt: () => roundTripMs })
  })
  return (megabits: number, ms: number) => {
    const busyMs = windows.map(() => 0)
    let queueMs = 0
    const fill = (window: SendWindow, end: number) => {
      const room = () =>
        Math.min(
          65_536,
          window.room(() => {}),
        )
      for (let bytes = room(); bytes > 0; bytes = room()) {
        busyMs[end]! += bytes / (125 * megabits)
        freeAt[end] = Math.max(freeAt[end]!, now) + bytes / (125 * megabits)
        queueMs = Math.max(queueMs, freeAt[end] - now)
        window.onSent(bytes)
      }
    }
    for (const until = now + ms; now < until; ) {
      windows.forEach(fill)
      const event = events.shift()!
      now = event.at
      event.run()
    }
    return { queueMs, utilization: Math.min(...busyMs) / ms }
  }
}

for (const [megabits, roundTripMs] of [
  [2, 1],
  [2, 80],
  [20, 50],
  [50, 300],
  [200, 100],
] as const) {
  for (const senders of [1, 2] as const) {
    test(`${senders} sender(s), ${megabits} Mb/s, ${roundTripMs} ms: the link is full and its queue short`, t => {
      const { queueMs, utilization } = saturatedPath(roundTripMs, senders)(megabits, 30_000)
      t.true(queueMs < 1000, `${queueMs} ms`)
      t.true(utilization > (senders === 1 ? 0.9 : 0.7), `${utilization}`)
    })
  }
}

test('the window follows a link that slows down and recovers', t => {
  const run = saturatedPath(80, 1)
  run(100, 5000)
  run(2, 60_000)
  t.true(run(2, 10_000).queueMs < 1000)
  t.true(run(100, 20_000).utilization > 0.9)
})

test('pongs that nobody asked for open no room', t => {
  const window = new SendWindow({ now: () => 0, ping: () => {}, keepAliveRtt: () => -1 })
  window.onPong()
  window.onSent(64 * 1024)
  t.is(
    window.room(() => {}),
    0,
  )
})
