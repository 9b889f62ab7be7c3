import test from 'ava'
import { fetchingLine } from '../../../../src/tasks/show-progress.ts'

test('the speed of a resumed download counts only its new bytes', t => {
  const at = (done: number) => ({ task: 'downloading', bytes: { done, total: 100e6 } })
  t.is(fetchingLine(at(40e6), at(40e6), 0), 'downloading, 40% of 100 MB')
  t.is(fetchingLine(at(60e6), at(40e6), 10_000), 'downloading, 60% of 100 MB, 2 MB/s, 20s left')
})
