import test from 'ava'
import * as node from '../../../../src/core/time/next-turn.ts'
import * as browser from '../../../../src/web/ports/next-turn.ts'

for (const [place, { nextTurn }] of Object.entries({ node, browser })) {
  test(`messages arrive between turns in ${place}`, async t => {
    const { port1, port2 } = new MessageChannel()
    t.teardown(() => port1.close())
    let arrived = false
    port2.addEventListener('message', () => {
      arrived = true
    })
    port2.start()
    port1.postMessage('message')
    while (!arrived) await nextTurn()
    t.pass()
  })
}
