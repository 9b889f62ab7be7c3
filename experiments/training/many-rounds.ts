// Memory and disk over many small rounds: an organizer, and a site that runs `join --stay` and `serve --follow` under steady requests.
// Usage: node experiments/training/many-rounds.ts [rounds]. Needs Linux, for /proc.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'

const ROUNDS = Number(process.argv[2] ?? 50)
const ROOT = join(import.meta.dirname, '../..')
const folder = mkdtempSync(join(tmpdir(), 'murmur-rounds-'))
const running = new Set<ChildProcess>()

type Line = Record<string, unknown>

function murmur(...args: string[]): { child: ChildProcess; printed(accepts: (line: Line) => boolean): Promise<Line> } {
  const env = { ...process.env, XDG_CACHE_HOME: join(folder, 'cache') }
  const command = [join(ROOT, 'bin/murmur.js'), ...args, '--json', '--quiet']
  const child = spawn(process.execPath, command, { cwd: folder, env, stdio: ['ignore', 'pipe', 'inherit'] })
  running.add(child)
  child.on('exit', () => running.delete(child))
  const lines: Line[] = []
  createInterface({ input: child.stdout! }).on('line', text => {
    if (/"type":"(listening|serving|round|round-refused)"/.test(text)) lines.push(JSON.parse(text))
  })
  return {
    child,
    async printed(accepts) {
      for (; !lines.some(accepts); await sleep(100)) if (!running.has(child)) throw new Error(`${args[0]} has ended`)
      return lines.find(accepts)!
    },
  }
}

/** Each week replaces the last one's file, so that the data itself does not grow. */
function write(path: string, week: number): void {
  const rows = Array.from({ length: 40 }, (_, i) => ({
    prompt: `${100 * week + i} ${'ab'[i % 2]!.repeat(12)}`,
    completion: ['oil', 'fan'][i % 2],
  }))
  writeFileSync(join(folder, path), rows.map(row => `${JSON.stringify(row)}\n`).join(''))
}

const own = (site: string): string[] =>
  `-d ${site}/run --name ${site} --data ${site}/data.jsonl --backend cpu --threads 1 --no-mdns -l /ip4/127.0.0.1/tcp/0`.split(
    ' ',
  )
const megabytes = ({ pid }: ChildProcess): number =>
  Math.round(Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]) / 1024)
const kilobytes = (path: string): number =>
  Number.parseInt(execFileSync('du', ['-sbk', join(folder, path)]).toString(), 10)

const requests = { sent: 0, failed: 0, isOn: true }

async function load(url: string): Promise<void> {
  const body = JSON.stringify({ messages: [{ role: 'user', content: '1 aaaaaaaaaaaa' }], max_tokens: 4 })
  for (; requests.isOn; await sleep(500)) {
    const response = await fetch(new URL('/v1/chat/completions', url), { method: 'POST', body }).catch(() => undefined)
    await response?.text()
    requests.sent++
    if (!response?.ok) requests.failed++
  }
}

try {
  for (const site of 'ab') mkdirSync(join(folder, site))
  write('fixed.jsonl', 0)
  const first = ['--base', join(ROOT, 'test/fixtures/stored/205f1de3/base'), '--steps', '5', '--learning-rate', '0.01']
  let [site, server]: (ReturnType<typeof murmur> | undefined)[] = []
  console.log('round  stay MB  server MB  site kB  organizer kB  cache kB  requests  failed')
  for (let round = 1; round <= ROUNDS; round++) {
    for (const name of 'ab') write(`${name}/data.jsonl`, round)
    const organizer = murmur('start', '--round', 'next', '--min-sites', '2', ...own('a'), ...(round === 1 ? first : []))
    const ended = once(organizer.child, 'exit')
    const { standing } = await organizer.printed(({ type }) => type === 'listening')
    site ??= murmur('join', String(standing), '--stay', ...own('b'))
    if ((await ended)[0] !== 0) throw new Error(`Round ${round} failed`)
    if (!server) {
      server = murmur('serve', 'b/run', '--follow', '--validation', 'fixed.jsonl', '--port', '0', '--threads', '1')
      void load(String((await server.printed(({ type }) => type === 'serving')).url))
    }
    await server.printed(line => line.round === round)
    const sizes = [megabytes(site.child), megabytes(server.child), ...['b/run', 'a/run', 'cache'].map(kilobytes)]
    if (round % 5 === 0 || round === 1) console.log([round, ...sizes, requests.sent, requests.failed].join('  '))
  }
} finally {
  requests.isOn = false
  await Promise.all([...running].map(child => child.kill('SIGTERM') && once(child, 'exit')))
  rmSync(folder, { recursive: true, force: true })
}
