import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { PassThrough, type Readable } from 'node:stream'
import { finished } from 'node:stream/promises'
import type { Command, End, News } from './pool-protocol.ts'

/** A command in a process, as far as tests use it. */
export interface CommandProcess {
  /** A warm process has one from its first output on. */
  readonly pid: number | undefined
  stdout: Readable
  stderr: Readable
  kill(signal: NodeJS.Signals): void
  /** Resolves when the command has ended, and both of its streams have been read. */
  closed: Promise<End>
}

/** Runs a murmur command in a process of the pool at this path. */
export function warmProcess(pool: string, command: Omit<Command, 'parent'>): CommandProcess {
  const socket = connect(pool)
  const send = (value: unknown): void => void (socket.writable && socket.write(`${JSON.stringify(value)}\n`))
  const streams = { stdout: new PassThrough(), stderr: new PassThrough() }
  const { promise: closed, resolve, reject } = Promise.withResolvers<End>()
  const child = { ...streams, pid: undefined as number | undefined, kill: send, closed }
  send({ ...command, parent: process.pid })
  createInterface({ input: socket })
    .on('error', reject)
    .on('line', async line => {
      const news: News = JSON.parse(line)
      if ('pid' in news) child.pid = news.pid
      else if ('stream' in news) streams[news.stream].write(news.text)
      else {
        socket.end()
        await Promise.all(Object.values(streams).map(stream => finished(stream.end())))
        resolve(news)
      }
    })
  return child
}
