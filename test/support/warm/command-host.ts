// The program of a warm process. It runs the commands that process-pool.ts sends through the command line's own `main`.
import { type EventEmitter, once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { connect, Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { setImmediate as nextTurn } from 'node:timers/promises'
import v8 from 'node:v8'
import type { Command } from './pool-protocol.ts'
import { replaceEnvironment } from './replace-environment.ts'
import { keepChildrenWarm, MURMUR } from './warm-children.ts'
import { keepThreadsWarm } from './warm-threads.ts'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP']
const { exit, stdout, stderr } = process

/** Returns a function that removes the listeners that have been added since. */
function rememberListeners(emitter: EventEmitter): () => void {
  const listed = () => emitter.eventNames().flatMap(name => emitter.rawListeners(name).map(call => ({ name, call })))
  const before = listed()
  return () => {
    for (const { name, call } of listed())
      if (!before.some(old => old.name === name && old.call === call)) emitter.off(name, call as () => void)
  }
}

/** A new socket or file gets the lowest free descriptor, and Node's sockets never close that of standard input. */
async function connectInput(path: string): Promise<void> {
  closeSync(0)
  const socket = connect(path).pause()
  await once(socket, 'connect')
  await once(socket.destroy(), 'close')
}

/** `murmur bridge` leaves the socket on its standard input to the end of the process. */
async function endInput(): Promise<void> {
  const handles = (process as unknown as { _getActiveHandles(): { _handle?: { fd: number } }[] })._getActiveHandles()
  for (const socket of handles.filter(each => each._handle?.fd === 0) as Socket[]) await once(socket.destroy(), 'close')
  await nextTurn()
  closeSync(0)
  openSync('/dev/null', 'r')
}

/** Timers are left out, because libp2p leaves one behind that nobody can cancel. */
const openHandles = (): number => process.getActiveResourcesInfo().filter(kind => kind !== 'Timeout').length

keepThreadsWarm()
keepChildrenWarm()
// A long command tunes V8's collector. V8 would then reject all cached code, for every later command and thread.
const { setFlagsFromString } = v8
v8.setFlagsFromString = flag => (flag.includes('expose-gc') ? setFlagsFromString(flag) : undefined)
// `main` ends the process when its command is over. It passes a code only after a crash, which still ends it.
process.exit = (code => (code === undefined ? undefined : exit(code))) as typeof exit
const { main }: typeof import('../../../src/cli/main.ts') = await import(
  new URL('../../../src/cli/main.ts', import.meta.url).href
)
const commands = new Socket({ fd: 3 }).on('close', () => process.kill(process.pid, 'SIGKILL'))
const ignore = (): void => {}

for await (const line of createInterface({ input: commands })) {
  // A signal that came too late for the last command must not reach this one.
  await nextTurn()
  for (const signal of SIGNALS) process.off(signal, ignore)
  const { args, cwd, env, parent, stdin }: Command = JSON.parse(line)
  replaceEnvironment(env)
  process.chdir(cwd)
  process.argv = [process.execPath, MURMUR, ...args]
  Object.defineProperty(process, 'ppid', { value: parent, configurable: true })
  if (stdin) await connectInput(stdin)
  const forget = [process, stdout, stderr].map(rememberListeners)
  const handles = openHandles()
  await main()
  if (stdin) await endInput()
  // Whatever else the command has left open must end with it.
  if (openHandles() > handles) exit()
  for (const each of forget) each()
  for (const signal of SIGNALS) process.on(signal, ignore)
  for (const stream of [stdout, stderr]) stream.write(`\0${process.exitCode}`)
}
