import test from 'ava'
import { GraphBuilder } from '../../../../../src/compute/engine/builder.ts'
import { openFusedSession } from '../../../../../src/compute/engine/fusion/fused-session.ts'
import { workspaceOf } from '../../../../../src/compute/engine/fusion/workspace.ts'
import { collectGarbage } from '../../../../../src/core/machine/collect-garbage.ts'
import { nextTurn } from '../../../../../src/core/time/next-turn.ts'

// In a file of its own, because any other open session would keep the workspace.
test('a released session does not keep the workspace', async t => {
  const build = new GraphBuilder()
  const y = build.add('Neg', [build.input('x', { shape: [2 ** 10, 2 ** 12], dtype: 'float32' })])
  const session = (await openFusedSession(build.finish(new Map([['y', y]])), {}, -Infinity))!
  const isLarge = async () => {
    await nextTurn() // a weak reference is strong for the rest of the turn in which it was read
    collectGarbage()
    return workspaceOf(0)!.buffer.byteLength >= 2 ** 24
  }
  t.true(await isLarge())
  await session.release()
  t.false(await isLarge())
  await t.throwsAsync(session.run({}), { message: /released/ })
})
