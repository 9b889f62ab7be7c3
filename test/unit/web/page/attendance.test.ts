import test from 'ava'
import type { JoinSettings, PageMessage } from '../../../../src/web/api/page-protocol.ts'
import { Attendance } from '../../../../src/web/page/attendance.ts'

const settings: JoinSettings = {
  name: 'phone',
  backend: 'cpu',
  threads: 1,
  microBatches: 1,
  files: [],
  sharesScores: false,
}

function attending() {
  const told: PageMessage[] = []
  const attendance = new Attendance(
    message => told.push(message),
    () => settings,
  )
  return {
    attendance,
    types: () => told.splice(0).map(message => ('reason' in message ? message.reason : message.type)),
  }
}

test('nothing is told to the peer before the person wants it, nor before it has found the swarm', t => {
  const { attendance, types } = attending()
  attendance.arrive()
  attendance.face(['battery'])
  attendance.face([])
  t.deepEqual(types(), [])
  attendance.end()
  attendance.want(true)
  t.deepEqual(types(), [])
  attendance.arrive()
  t.deepEqual(types(), ['join'])
})

test('it waits for power unless the person accepts the battery, and goes on by itself', t => {
  const { attendance, types } = attending()
  attendance.face(['battery'])
  attendance.arrive()
  attendance.want(true)
  t.deepEqual([types(), attendance.hindrance], [[], 'battery'])
  attendance.face([])
  attendance.face(['battery'])
  attendance.face([])
  t.deepEqual(types(), ['join', 'battery', 'resume'])
  attendance.face(['offline', 'battery'])
  attendance.accept('battery')
  t.deepEqual([types(), attendance.hindrance], [['offline'], 'offline'])
  attendance.face(['battery'])
  t.deepEqual(types(), ['resume'])
})

test('who paused stays paused; new settings hold from the next join on', t => {
  const { attendance, types } = attending()
  attendance.arrive()
  attendance.want(true)
  attendance.want(false)
  attendance.face(['offline'])
  attendance.face([])
  t.deepEqual(types(), ['join', 'person'])
  attendance.rejoin()
  t.deepEqual(types(), [])
  attendance.want(true)
  attendance.rejoin()
  t.deepEqual(types(), ['join', 'join'])
  attendance.leave()
  attendance.want(true)
  t.deepEqual(types(), ['leave'])
})
