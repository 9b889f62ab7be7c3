// Takes the place of bin/murmur.js for programs that start murmur themselves: runs the command in a warm process, and ends as that does.
import { findPool } from './pool-protocol.ts'
import { warmProcess } from './warm-process.ts'

const child = warmProcess(findPool()!, { args: process.argv.slice(2), cwd: process.cwd(), env: process.env })
for (const name of ['stdout', 'stderr'] as const) {
  // A command stops when its reader has gone.
  process[name].on('error', () => {
    child.kill('SIGTERM')
    child[name].resume()
  })
  child[name].pipe(process[name])
}
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => child.kill(signal))
process.on('message', ({ interrupt }: { interrupt: NodeJS.Signals }) => child.kill(interrupt))
process.channel?.unref()

const { code, signal } = await child.closed
if (signal) process.removeAllListeners(signal).kill(process.pid, signal)
else process.exitCode = code!
