import test from 'ava'
import { type CostEvent, silentTelemetry } from '../../../../../src/core/events/telemetry.ts'
import { addGpuProcess } from '../../../../../src/core/machine/gpu-processes.ts'
import { systemClock } from '../../../../../src/core/time/clock.ts'
import { CostMeter } from '../../../../../src/peer/training/cost/cost-meter.ts'
import { type EnergyInit, EnergyMeter } from '../../../../../src/peer/training/cost/energy-meter.ts'
import { Rapl } from '../../../../../src/peer/training/cost/sensors.ts'
import { withTrainingCost } from '../../../../../src/peer/training/cost/training-cost.ts'
import { readSystem, type System } from '../../../../../src/peer/training/resources/read-system.ts'
import { costMetrics } from '../../../../../src/run/records/cost-metrics.ts'
import { addCost, costOf, noCost } from '../../../../../src/run/records/cost-totals.ts'
import { costText } from '../../../../../src/tasks/format.ts'
import { mockSystem } from '../../../../support/mock-system.ts'

const PACKAGE = 'powercap/intel-rapl:0'

/** On eight cores, of whose time all processes take 20 seconds between two readings. */
function meter(system: System, init: Partial<EnergyInit> = {}): EnergyMeter {
  let readings = 0
  return new EnergyMeter({ backend: 'cpu', ...init }, system, () => ({ cores: 8, busySeconds: 20 * ++readings }))
}

test('RAPL counts each package and its memory once', t => {
  const system = mockSystem(t)
  const zones = Object.entries({
    ':0': 'package-0',
    ':0:2': 'dram',
    ':1': 'package-1-die-0',
    ':0:0': 'core',
    ':0:1': 'uncore',
    ':2': 'psys',
    '-mmio:0': 'package-0',
  })
  for (const [zone, name] of zones) system.set(`powercap/intel-rapl${zone}`, { name, energy_uj: 0 })
  const rapl = new Rapl(system)
  for (const [i, [zone]] of zones.entries()) system.set(`powercap/intel-rapl${zone}`, { energy_uj: 1e6 * 2 ** i })
  t.is(rapl.take(5), 1 + 2 + 4)
})

test('RAPL wraps around; a reset, frozen or unreadable counter gives nothing', t => {
  const system = mockSystem(t)
  system.set(PACKAGE, { name: 'package-0', energy_uj: 262_100e6, max_energy_range_uj: 262_143e6 })
  const rapl = new Rapl(system)
  const taken = [57e6, 1e6, 1e6, '', 5e6, 9e6].map(energy_uj => {
    system.set(PACKAGE, { energy_uj })
    return rapl.take(5)
  })
  t.deepEqual(taken, [100, undefined, undefined, undefined, undefined, 4])
})

test('peers on one machine split its energy, and a sensor wins over a wattage', t => {
  const system = mockSystem(t)
  system.set(PACKAGE, { name: 'package-0', energy_uj: 0 })
  const [a, b, gpu] = [meter(system), meter(system, { watts: 999 }), meter(system, { backend: 'webgpu' })]
  system.set(PACKAGE, { energy_uj: 200e6 })
  t.deepEqual(a.take(5, 15), { joules: 150, sources: ['rapl'] })
  t.deepEqual(b.take(5, 5), { joules: 50, sources: ['rapl'] })
  t.is(gpu.take(5, 5), undefined)
})

test('without a sensor, joules are an estimate or absent', async t => {
  t.deepEqual(meter(mockSystem(t), { watts: 80 }).take(5, 10), { joules: 100, sources: ['estimate'] })
  t.is(meter(mockSystem(t)).take(5, 10), undefined)
  t.is(await readSystem().output('murmur-no-such-program', []), undefined)
})

test('a GPU counts for the processes on it', async t => {
  const joules = async (gpu: string, backend = 'cuda'): Promise<number | undefined> => {
    const system = mockSystem(t, 'win32', {
      'nvidia-smi --query-compute-apps=gpu_uuid,pid': `${gpu}, ${process.pid}\r\nGPU-a, 0\r\nGPU-b, 0\r\n`,
      'nvidia-smi --query-gpu=uuid,power.draw': 'GPU-a, 200.50\r\nGPU-b, 300.00\r\nGPU-c, [N/A]\r\n',
    })
    const energy = meter(system, { backend })
    await energy.pollGpu()
    return energy.take(4, 1)?.joules
  }
  t.deepEqual([await joules('GPU-a'), await joules('GPU-c'), await joules('GPU-a', 'cpu')], [401, undefined, undefined])
})

test.serial('under PyTorch the card of the Python process counts, for as long as that computes there', async t => {
  const system = mockSystem(t, 'linux', {
    'nvidia-smi --query-compute-apps=gpu_uuid,pid': 'GPU-a, 7\nGPU-b, 8\n',
    'nvidia-smi --query-gpu=uuid,power.draw': 'GPU-a, 200\nGPU-b, 300\n',
  })
  const energy = meter(system, { backend: 'pytorch', watts: 80 })
  const taken = () => energy.pollGpu().then(() => energy.take(5, 10))
  const remove = addGpuProcess(8)
  t.deepEqual(await taken(), { joules: 1500, sources: ['nvidia-smi'] })
  remove()
  t.deepEqual(await taken(), { joules: 100, sources: ['estimate'] })
})

test('tokens of unknown energy do not lower the mean, and one estimate marks it', async t => {
  const spent = { type: 'cost', tokens: 100, bytes: 500, cpuSeconds: 1 } as const
  const events: CostEvent[] = [
    spent,
    { ...spent, energy: { joules: 10, sources: ['rapl'] } },
    { ...spent, energy: { joules: 30, sources: ['estimate'] } },
  ]
  const cost = costOf(events.reduce(addCost, noCost))!
  t.is(costText(cost), 'per token: 10.0 ms of CPU, 5.00 bytes sent, 0.200 J (estimate, rapl)')
  t.regex(await costMetrics('a', [{ cost }]).metrics(), /^a_token_energy_joules\{estimated="true"\} 0.2$/m)
  t.notRegex(await costMetrics('a', [{ cost: costOf(addCost(noCost, spent)) }]).metrics(), /^a_\w*joules/m)
  t.notRegex(await costMetrics('a', [{ cost: null }]).metrics(), /^a_/m)
})

test('a resumed peer counts only its new tokens, up to a pause', t => {
  const cost = new CostMeter(systemClock, { backend: 'cpu' })
  const telemetry = withTrainingCost(silentTelemetry, cost, 1000)
  telemetry.record({ type: 'state', state: 'training' })
  telemetry.record({
    type: 'step',
    step: 9,
    tokens: 1064,
    loss: 1,
    learningRate: 1,
    gradientNorm: 1,
    stepMs: 1,
    wallMs: 1,
  })
  telemetry.record({ type: 'state', state: 'paused' })
  t.is(cost.totals.tokens, 64)
})
