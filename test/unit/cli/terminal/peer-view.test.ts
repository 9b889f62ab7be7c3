// Own process: the test replaces timers.
import { mock } from 'node:test'
import test from 'ava'
import { plainView } from '../../../../src/cli/terminal/peer-view.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { stepEvent } from '../../run/records/events.ts'

for (const shape of ['peer', 'swarm'] as const)
  test.serial(`a ${shape}'s log has a warning once, and says when a later problem is over`, t => {
    mock.timers.enable({ apis: ['setInterval'] })
    mock.method(systemClock, 'now', () => 0)
    t.teardown(() => mock.reset())
    const lines: string[] = []
    const view = plainView(line => lines.push(line), { shape })
    const { by, time } = stepEvent({})
    view.write({ type: 'warning', reason: 'relayed', message: 'Look', by, time })
    for (const [i, loss] of [1, Number.NaN, 1].entries()) {
      view.write(stepEvent({ step: i + 1, time: time + 1000 * i, loss }))
      mock.timers.tick(1000)
    }
    view.stop()
    const news = lines.filter(line => /warn|Loss not|Healthy/i.test(line))
    t.regex(news.join('\n'), /^.*warning: Look\n(Healthy\n)?Loss not finite.*\nHealthy$/)
  })

test.serial("a peer's log names each reader of the model once, and says nothing of health without a problem", t => {
  mock.timers.enable({ apis: ['setInterval'] })
  mock.method(systemClock, 'now', () => 0)
  t.teardown(() => mock.reset())
  const lines: string[] = []
  const view = plainView(line => lines.push(line), { shape: 'peer' })
  const { by, time } = stepEvent({})
  view.write(stepEvent({ step: 1, loss: 1 }))
  mock.timers.tick(1000)
  for (const partner of ['b', 'c', 'b'])
    view.write({ type: 'transfer', content: 'parameters', partner, address: '', protocol: '', bytes: 1, by, time })
  view.stop()
  t.deepEqual(
    lines.filter(line => !line.startsWith('step')),
    ['b fetched the model, 1 B', 'c fetched the model, 1 B'],
  )
})
