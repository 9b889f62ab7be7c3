import { readFile } from 'node:fs/promises'
import test from 'ava'
import { Counter, Gauge, Registry } from 'prom-client'
import { parse } from 'yaml'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { metricsPage } from '../../../../src/dashboard/metrics/metrics-page.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { RunView } from '../../../../src/dashboard/view/run-view.ts'
import { merged, swarmEvents } from '../../../support/swarm-events.ts'

const SAMPLE = /^([a-z_:][\w:]*)(?:\{((?:[a-z_]\w*="(?:[^"\\\n]|\\.)*",?)*)\})? (-?[\d.e+-]+|NaN|[+-]Inf)$/i

/** Names of the samples, and the kinds that were declared. @throws if a line is neither sample nor comment */
function parsed(text: string): { samples: Map<string, number>; kinds: Map<string, string> } {
  const samples = new Map<string, number>()
  const kinds = new Map<string, string>()
  for (const line of text.split('\n')) {
    const kind = /^# TYPE (\S+) (\S+)$/.exec(line)
    if (kind) {
      if (kinds.has(kind[1]!)) throw new Error(`Declared twice: ${line}`)
      kinds.set(kind[1]!, kind[2]!)
    }
    if (line === '' || line.startsWith('#')) continue
    const sample = SAMPLE.exec(line)
    if (!sample) throw new Error(`Neither sample nor comment: ${line}`)
    samples.set(`${sample[1]}{${sample[2] ?? ''}}`, Number(sample[3]))
  }
  return { samples, kinds }
}

/** What libp2p registers, under its names. */
function mesh(): Registry {
  const registers = [new Registry()]
  const name = 'libp2p_connection_monitor_ping_time_milliseconds'
  const ping = new Gauge({ name, help: name, labelNames: [name], registers })
  ping.set({ [name]: 'average' }, 12.5)
  ping.set({ [name]: 'successVariance' }, 4)
  new Gauge({ name: 'libp2p_protocol_streams_total', help: 'a', labelNames: ['protocol'], registers }).set(
    { protocol: 'outbound /a_total/1' },
    3,
  )
  new Counter({ name: 'libp2p_data_transfer_bytes_total', help: 'b', registers }).inc(7)
  return registers[0]!
}

async function metrics(): Promise<ReturnType<typeof parsed>> {
  const source = new LiveSource({ clock: systemClock }, { kind: 'local', name: 'test' })
  for (const event of merged(swarmEvents('metrics', { peers: 3, steps: 30 }))) source.write(event)
  source.end()
  return parsed(await metricsPage(mesh()).text(new RunView({ clock: systemClock, source }, { version: 'test' })))
}

test('metrics are in the text format, each declared once, with the values of the state', async t => {
  const { samples, kinds } = await metrics()
  t.is(samples.get('murmur_swarm_peers{presence="left"}'), 1)
  t.is(samples.get('murmur_swarm_steps{}'), 30)
  t.is(samples.get('murmur_swarm_tokens_total{}'), 3 * 30 * 64)
  t.is(kinds.get('murmur_swarm_tokens_total'), 'counter')
  t.is(kinds.get('murmur_peer_loss_nats'), 'gauge')
  t.true([...kinds.keys()].some(name => name.startsWith('murmur_dashboard_process_')))
})

test('names, units and labels are as promtool wants them, those of libp2p too', async t => {
  const { samples, kinds } = await metrics()
  for (const [name, kind] of kinds) {
    t.is(name.endsWith('_total'), kind === 'counter', name)
    t.notRegex(name, /milli|minutes|hours|kilo|mega|percent/, name)
  }
  for (const sample of samples.keys()) t.notRegex(sample, /^(murmur_swarm|murmur_peer).*\b(quantile|le)=/)
  const label = 'libp2p_connection_monitor_ping_time_milliseconds'
  t.is(samples.get(`libp2p_connection_monitor_ping_time_seconds{${label}="average"}`), 0.0125)
  t.is(samples.get(`libp2p_connection_monitor_ping_time_seconds{${label}="successVariance"}`), 4e-6)
  t.is(samples.get('libp2p_protocol_streams{protocol="outbound /a_total/1"}'), 3)
  t.is(samples.get('libp2p_data_transfer_bytes_total{}'), 7)
})

test('docs/reference/metrics.md lists these metrics, and the rules and the Grafana dashboard use no other', async t => {
  const { kinds } = await metrics()
  const names = new Set([...kinds.keys()].filter(name => /^murmur_(swarm|peer|alerts)/.test(name)))
  const docs = (file: string) => readFile(new URL(`../../../../docs/reference/${file}`, import.meta.url), 'utf8')
  const listed = Array.from(
    (await docs('metrics.md')).matchAll(/^\| `(murmur_(?:swarm|peer|alerts)\w*)`/gm),
    match => match[1]!,
  )
  const optional = ['murmur_alerts', 'murmur_peer_memory_resident_bytes', 'murmur_peer_memory_used_ratio']
  for (const name of names) t.true(listed.includes(name), name)
  t.deepEqual([...new Set([...names, ...optional])].sort(), listed.toSorted())
  const used = (text: string) => Array.from(text.matchAll(/\bmurmur_(?:swarm|peer|alerts)\w*/g), match => match[0])
  const rules = await docs('prometheus-alerts.yaml')
  const grafana = await docs('grafana-dashboard.json')
  for (const name of [...used(rules), ...used(grafana)]) t.true(listed.includes(name), name)
  const { groups } = parse(rules) as { groups: { name: string; rules: Record<string, unknown>[] }[] }
  t.true(
    groups.every(group => group.rules.every(rule => typeof rule.alert === 'string' && typeof rule.expr === 'string')),
  )
  const { panels } = JSON.parse(grafana) as { panels: { title: string; targets: { expr: string }[] }[] }
  t.true(panels.every(({ title, targets }) => title !== '' && targets.every(({ expr }) => expr !== '')))
})
