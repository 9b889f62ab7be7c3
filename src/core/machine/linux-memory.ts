import { readFileSync } from 'node:fs'
import { posix } from 'node:path'

const CGROUP = {
  v1: {
    mount: '/sys/fs/cgroup/memory',
    limit: 'memory.limit_in_bytes',
    usage: 'memory.usage_in_bytes',
    prefix: 'total_',
  },
  v2: { mount: '/sys/fs/cgroup', limit: 'memory.max', usage: 'memory.current', prefix: '' },
}

/**
 * Bytes that this process can still take under the limits of its machine, its cgroups and `ulimit -v`; undefined without /proc.
 * `process.availableMemory()` counts a container's file cache as used, so downloading a model would leave no room to load it.
 * @param root the directory below which /proc and /sys are read
 */
export function linuxFreeMemory(root = ''): number | undefined {
  const read = (path: string): string => {
    try {
      return readFileSync(root + path, 'utf8')
    } catch {
      return ''
    }
  }
  const machine = field(read('/proc/meminfo'), 'MemAvailable:')
  if (machine === undefined) return undefined
  const addresses = field(read('/proc/self/limits'), 'Max address space') ?? Infinity
  const resident = field(read('/proc/self/status'), 'VmRSS:') ?? 0
  return Math.max(0, Math.min(1024 * machine, addresses - 1024 * resident, ...cgroupRoom(read)))
}

/**
 * Yields the free bytes of the process's cgroup and of each one above it. A container may see only its own, as the
 * root.
 */
function* cgroupRoom(read: (path: string) => string): Generator<number> {
  const groups = read('/proc/self/cgroup')
  const v1 = /^\d+:[^:\n]*\bmemory\b[^:\n]*:(\/.*)$/m.exec(groups)?.[1]
  const { mount, limit, usage, prefix } = v1 ? CGROUP.v1 : CGROUP.v2
  for (let group = v1 ?? /^0::(\/.*)$/m.exec(groups)?.[1] ?? '/'; ; group = posix.dirname(group)) {
    const file = (name: string): string => read(`${mount}${group}/${name}`)
    const most = Number(file(limit))
    if (most > 0) {
      const stat = file('memory.stat')
      const cache = (field(stat, `${prefix}active_file`) ?? 0) + (field(stat, `${prefix}inactive_file`) ?? 0)
      yield most - Math.max(0, Number(file(usage)) - cache)
    }
    if (group === '/') return
  }
}

function field(text: string, name: string): number | undefined {
  const found = new RegExp(`^${name}\\s+(\\d+)`, 'm').exec(text)
  return found ? Number(found[1]) : undefined
}
