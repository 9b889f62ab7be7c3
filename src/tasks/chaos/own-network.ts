import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import type { Place, Sites } from './sites.ts'

/**
 * The system's tools are run from these folders: few users have them in their path, and npm puts another program called
 * `nft` into it.
 */
export const SYSTEM_PROGRAMS = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' }

/** Where all proxies listen. */
const HUB = '10.77.0.1'

/** Every process listens on `PORT`, and the proxies on ports from `PROXY_PORT` on. */
const PORT = 4001
const PROXY_PORT = 20_000

/** Packets that one process sends to another come from its address to the other's proxy, or from its own proxy to the other's address. */
const RULES = `
table inet chaos {
  set sent { type ipv4_addr . inet_service; }
  set answered { type ipv4_addr . inet_service; }
  chain input { type filter hook input priority 0; ip saddr . tcp dport @sent drop; }
  chain output { type filter hook output priority 0; ip daddr . tcp sport @answered drop; }
}`

/**
 * Runs each process in a network namespace of its own, so that a cut link loses its packets and acknowledgements, as a
 * broken network does. Use it only in a process that has its own network (`own-network.ts`).
 */
export class NamespaceSites implements Sites {
  readonly #directory: string
  /** The number of each process, by its name. */
  readonly #numbers = new Map<string, number>()
  /** How often each link is cut. */
  readonly #cut = new Map<string, number>()

  /** @param directory a folder that does not exist yet, and gets a file for each namespace */
  constructor(directory: string) {
    this.#directory = directory
    mkdirSync(directory)
    run(['ip', 'link', 'set', 'dev', 'lo', 'up'])
    run(['ip', 'address', 'add', HUB, 'dev', 'lo'])
    run(['nft', '-f', '-'], RULES)
  }

  ofProxy(name: string): Place {
    return { host: HUB, port: PROXY_PORT + this.#numberOf(name) }
  }

  async ofProcess(name: string): Promise<Place & { launcher: readonly string[] }> {
    const host = this.#addressOf(name)
    const site = join(this.#directory, name)
    const inside = ['nsenter', `--net=${site}`] as const
    if (!existsSync(site)) {
      const link = `link-${this.#numberOf(name)}`
      writeFileSync(site, '')
      run(['unshare', `--net=${site}`, 'true'])
      run(['ip', 'link', 'add', 'name', link, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', site])
      run(['ip', 'address', 'add', HUB, 'peer', host, 'dev', link])
      run(['ip', 'link', 'set', 'dev', link, 'up'])
      run([...inside, 'ip', 'address', 'add', host, 'peer', HUB, 'dev', 'eth0'])
      for (const device of ['lo', 'eth0']) run([...inside, 'ip', 'link', 'set', 'dev', device, 'up'])
    }
    return { host, port: PORT, launcher: inside }
  }

  async callerOf({ remoteAddress }: Socket): Promise<string | undefined> {
    return [...this.#numbers.keys()].find(name => this.#addressOf(name) === remoteAddress)
  }

  cut(from: string, to: string): void {
    const times = this.#cut.get(`${from} ${to}`) ?? 0
    this.#cut.set(`${from} ${to}`, times + 1)
    if (times === 0) this.#change('add', from, to)
  }

  mend(from: string, to: string): void {
    const times = this.#cut.get(`${from} ${to}`) ?? 0
    this.#cut.set(`${from} ${to}`, times - 1)
    if (times === 1) this.#change('delete', from, to)
  }

  #change(what: 'add' | 'delete', from: string, to: string): void {
    const elements = {
      sent: `${this.#addressOf(from)} . ${this.ofProxy(to).port}`,
      answered: `${this.#addressOf(to)} . ${this.ofProxy(from).port}`,
    }
    const lines = Object.entries(elements).map(([set, element]) => `${what} element inet chaos ${set} { ${element} }`)
    run(['nft', '-f', '-'], lines.join('\n'))
  }

  #numberOf(name: string): number {
    const number = this.#numbers.get(name) ?? this.#numbers.size + 2
    this.#numbers.set(name, number)
    return number
  }

  #addressOf(name: string): string {
    const number = this.#numberOf(name)
    return `10.77.${number >> 8}.${number & 255}`
  }
}

function run([program, ...args]: readonly string[], input = ''): void {
  execFileSync(program!, args, { input, stdio: ['pipe', 'ignore', 'inherit'], env: SYSTEM_PROGRAMS })
}

/** This environment variable is set in a process that has a network of its own. */
const MARK = 'MURMUR_OWN_NETWORK'

/** A shell command that tries what `NamespaceSites` will do, to find out whether the system permits it. */
const TRIAL = `site=$(mktemp) && trap 'umount "$site"; rm "$site"' EXIT && unshare --net="$site" true &&
  ip link add name trial type veth peer name eth0 netns "$site" && nsenter --net="$site" true && nft -f -`

/** The command's handling of Ctrl-C. */
interface Stoppable {
  stop(): void
  abort(reason: string): void
}

export const hasOwnNetwork = (): boolean => process.env[MARK] !== undefined

/**
 * The command line that runs a program in a network namespace of its own, which ends with it: nothing on the machine's network changes.
 * Undefined where the system does not permit that, or lacks `unshare`, `ip` or `nft`.
 */
export function inOwnNetwork(program: readonly string[]): string[] | undefined {
  if (process.platform !== 'linux') return undefined
  const asRoot = process.getuid?.() === 0 ? [] : ['--user', '--map-root-user']
  const apart = [...asRoot, '--net', '--mount', '--']
  const trial = spawnSync('unshare', [...apart, 'sh', '-c', TRIAL], { input: RULES, env: SYSTEM_PROGRAMS })
  return trial.status === 0 ? ['unshare', ...apart, ...program] : undefined
}

/**
 * Hands this command over to a process in a network of its own, and exits as that one does. Returns only if there can
 * be no such network, or if this already is that process.
 */
export async function moveToOwnNetwork(interrupt: Stoppable): Promise<void> {
  if (hasOwnNetwork()) return followStarter(interrupt)
  const line = inOwnNetwork([process.execPath, ...process.execArgv, ...process.argv.slice(1)])
  if (!line) return
  interrupt.stop() // the other process says what an interrupt does, and does it
  const [command, ...args] = line
  const child = spawn(command!, args, {
    stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
    // In its own process group, so that a Ctrl-C reaches it once, through this process.
    detached: true,
    env: { ...process.env, [MARK]: '1', HF_HUB_OFFLINE: '1' },
  })
  const forward = (signal: NodeJS.Signals) => child.kill(signal)
  for (const signal of SIGNALS) process.on(signal, forward)
  const [code, signal] = (await once(child, 'close')) as [number | null, NodeJS.Signals | null]
  if (code !== null) process.exit(code)
  for (const signal of SIGNALS) process.off(signal, forward)
  process.kill(process.pid, signal!)
  await new Promise(() => {}) // the signal comes in a later turn
}

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/** Ends this command when the one that started it is gone. */
function followStarter(interrupt: Stoppable): void {
  process.once('disconnect', () => interrupt.abort('The command that started this one is gone'))
  process.channel?.unref()
}
