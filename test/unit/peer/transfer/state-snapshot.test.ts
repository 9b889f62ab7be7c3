import test from 'ava'
import { layoutEvenly } from '../../../../src/core/model/layout.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { withHashes } from '../../../../src/core/vectors/long-vector.ts'
import { describeShards } from '../../../../src/peer/transfer/state-snapshot.ts'

test('a shard is searched for NaN, unless its hash is known and its values were checked before', async t => {
  const layout = layoutEvenly([{ name: 'weights', part: 'model', shape: [2] }], 1)
  const bare = Float32Array.of(1, Number.NaN)
  const hashed = withHashes(bare, [{ offset: 0, length: 2, sha256: 'known' }])
  const components = { layout, clock: systemClock }
  t.is(await describeShards({ ...components, values: hashed }), undefined)
  t.is(await describeShards({ ...components, values: bare, isChecked: true }), undefined)
  t.like(await describeShards({ ...components, values: hashed, isChecked: true }), [{ sha256: 'known' }])
})
