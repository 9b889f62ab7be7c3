import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { RULES, SYSTEM_PROGRAMS } from './namespace-sites.ts'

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
