import test from 'ava'
import { PeerHealth } from '../../../../../src/cli/sessions/peer-health.ts'
import { VirtualTime } from '../../../../../src/core/time/virtual-time.ts'
import { cpuThrottle } from '../../../../../src/peer/training/limits/cpu-throttle.ts'
import { parseHours } from '../../../../../src/peer/training/limits/hours.ts'
import { isOnBattery, openLimits } from '../../../../../src/peer/training/limits/open-limits.ts'
import { mockSystem } from '../../../../support/mock-system.ts'

test('hours are local, may cross midnight, and exclude their end', t => {
  const within = (text: string): number[] =>
    [...Array(24).keys()].filter(hour => parseHours(text)(new Date(2026, 0, 15, hour)))
  t.deepEqual(within('22-2'), [0, 1, 22, 23])
  t.deepEqual(within('08:30 – 10:01, 23-24'), [9, 10, 23])
  t.is(within('0-24').length, 24)
  for (const text of ['', '9', '9-9', '24-0', '9-25', '9:60-11', '9am-5pm', '1-2-3', '1-2,'])
    t.throws(() => parseHours(text), { code: 'USAGE' }, text)
})

test('a Linux laptop pauses when unplugged; a desktop with a wireless mouse does not', async t => {
  const [system, time] = [mockSystem(t), new VirtualTime()]
  await t.throwsAsync(openLimits({ mainsOnly: true }, time, system), { message: /Cannot tell/ })
  system.set('power_supply/hidpp_battery_0', { type: 'Battery', scope: 'Device', status: 'Discharging', online: 1 })
  const { pauseReason } = await openLimits({ mainsOnly: true }, time, system)
  t.is(await pauseReason!(), undefined)
  system.set('power_supply/BAT0', { type: 'Battery', status: 'Discharging' })
  system.set('power_supply/AC', { type: 'Mains', online: 0 })
  await time.run(time.sleep(5000))
  t.is(await pauseReason!(), 'on battery power')
  system.set('power_supply/usb', { type: 'USB', online: 2 })
  t.false(await isOnBattery(system))
})

test('macOS and Windows name their power source', async t => {
  for (const [platform, command, output, expected] of [
    ['darwin', 'pmset', "Now drawing from 'AC Power'\n -InternalBattery-0\t100%; charged\n", false],
    ['darwin', 'pmset', "Now drawing from 'Battery Power'\n", true],
    ['darwin', 'pmset', "Now drawing from 'UPS Power'\n", true],
    ['win32', 'powershell', 'Online\r\n', false],
    ['win32', 'powershell', 'Offline\r\n', true],
    ['win32', 'powershell', 'Unknown\r\n', undefined],
  ] as const)
    t.is(await isOnBattery(mockSystem(t, platform, { [command]: output })), expected, output)
})

test('the throttle counts background work, which cannot stop training', async t => {
  /** Steps of 100 ms on all four cores, at a share of one core. */
  const period = async (backgroundCores: number): Promise<number> => {
    const time = new VirtualTime()
    const starts: number[] = []
    const throttle = cpuThrottle(time, () => 400 * starts.length + backgroundCores * time.now(), 0.25, 4)
    const step = (): Promise<void> => {
      starts.push(time.now())
      return time.sleep(100)
    }
    const train = async (): Promise<void> => {
      while (starts.length < 30) await throttle(step, new AbortController().signal)
    }
    await time.run(train())
    return Math.round(starts.at(-1)! - starts.at(-2)!)
  }
  t.deepEqual([await period(0), await period(0.5), await period(2)], [400, 800, 60_400])
})

test('a day of pause is no stall', t => {
  let now = 0
  const health = new PeerHealth({ now: () => now })
  health.write({ type: 'step', step: 1, tokens: 1, loss: 1, learningRate: 1, gradientNorm: 1, stepMs: 1, wallMs: 1 })
  health.write({ type: 'state', state: 'paused' })
  now += 86_400_000
  t.deepEqual(health.health(), { status: 'paused', live: true, ready: false })
})
