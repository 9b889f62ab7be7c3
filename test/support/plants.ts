import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { systemClock } from '../../src/core/time/clock.ts'
import { folderWith, inputs, jsonl } from './data-files.ts'
import { type MurmurProcess, spawnMurmur } from './murmur-process.ts'

// Plants teach a tiny chat model which part a fault code means. Each meets a new code every week.

const SITES = 'abcdef'
const PARTS = ['oil', 'belt', 'fan', 'pump']

const codeOf = (site: string, week: number): string =>
  'abcdefghijklmnopqrstuvwxyz'[(week - 1) * SITES.length + SITES.indexOf(site)]!.repeat(12)

export const partOf = (site: string, week: number): string => PARTS[(SITES.indexOf(site) + week) % PARTS.length]!

/** Even numbers are trained on. */
export const promptOf = (site: string, week: number, number = 501): string => `${number} ${codeOf(site, week)}`

export class Plants {
  readonly folder = folderWith({})
  readonly #t: ExecutionContext
  readonly #via: ((site: string) => string[]) | undefined

  /** @param via what precedes a command line to run it on a site's host. Without it, all listen on loopback */
  constructor(t: ExecutionContext, via?: (site: string) => string[]) {
    this.#t = t
    this.#via = via
    cpSync(join(inputs, '../stored/205f1de3/base'), join(this.folder, 'base'), { recursive: true })
  }

  path(site: string, name = ''): string {
    return join(this.folder, site, 'run', name)
  }

  read(site: string, name: string) {
    return JSON.parse(readFileSync(this.path(site, name), 'utf8'))
  }

  /** Puts a week's file into each site's folder. The first week also brings its fixed validation file. */
  deliver(sites: string, week: number, label?: string): void {
    for (const site of sites) {
      const write = (name: string, first: number, count: number, completion: string): void => {
        const rows = Array.from({ length: count }, (_, i) => ({
          prompt: promptOf(site, week, first + 22 * i),
          completion,
        }))
        mkdirSync(dirname(join(this.folder, site, name)), { recursive: true })
        writeFileSync(join(this.folder, site, name), jsonl(rows))
      }
      write(`inbox/week-${week}.jsonl`, 100, 40, label ?? partOf(site, week))
      if (week === 1 && !label) write('fixed.jsonl', 101, 12, partOf(site, week))
    }
  }

  murmur(...args: string[]): MurmurProcess {
    return this.#spawn(args)
  }

  /** Runs a command on a site's host. */
  at(site: string, ...args: string[]): MurmurProcess {
    return this.#spawn(args, this.#via?.(site))
  }

  #spawn(args: string[], via?: string[]): MurmurProcess {
    const running = spawnMurmur(this.#t, args, {
      via,
      cwd: this.folder,
      env: { XDG_CACHE_HOME: join(this.folder, 'cache') },
    })
    // `--stay` passes this on to the process of its round, which a SIGKILL would leave behind.
    this.#t.teardown(async () => {
      running.kill('SIGTERM')
      await running.ended
    })
    return running
  }

  /** Fails the test with the command's output unless it ends with this code. */
  async expect(code: number, running: MurmurProcess) {
    const ended = await running.ended
    this.#t.is(ended.code, code, ended.err.slice(-3000))
    return ended
  }

  own(site: string): string[] {
    const place = ['-d', `${site}/run`, '--name', site, '--data', `${site}/inbox`]
    const listen = this.#via ? [] : ['--listen', '/ip4/127.0.0.1/tcp/0']
    return [...place, '--backend', 'cpu', '--threads', '1', '--no-mdns', ...listen]
  }

  announce(site: string, ...args: string[]): MurmurProcess {
    return this.at(site, 'start', '--round', 'next', ...this.own(site), ...args)
  }

  stay(site: string, ...args: string[]): MurmurProcess {
    return this.at(site, 'join', ...this.own(site), '--stay', ...args)
  }

  /** A server that follows the site's rounds, and a client that asks it without pause or retry. */
  async serve(site: string) {
    const options = ['--follow', '--validation', `${site}/fixed.jsonl`, '--port', '0', '--threads', '1']
    const server = this.murmur('serve', `${site}/run`, ...options)
    const { url } = await server.object(({ type }) => type === 'serving')
    const ask = async (content: string): Promise<{ answer: string; version: string }> => {
      const body = JSON.stringify({ messages: [{ role: 'user', content }], temperature: 0, max_tokens: 6 })
      const init = { method: 'POST', body, headers: { 'content-type': 'application/json' } }
      const response = await fetch(new URL('/v1/chat/completions', url as string), init)
      if (!response.ok) throw new Error(`${response.status} ${await response.text()}`)
      const json = (await response.json()) as {
        choices: { message: { content: string } }[]
        system_fingerprint: string
      }
      return { answer: json.choices[0]!.message.content, version: json.system_fingerprint }
    }
    const load = { isOn: true, failures: [] as string[], versions: new Set<string>() }
    const loading = (async () => {
      while (load.isOn) {
        await ask(promptOf(site, 1)).then(
          ({ version }) => load.versions.add(version),
          error => load.failures.push(String(error)),
        )
        await systemClock.sleep(100)
      }
    })()
    const stopLoad = async () => {
      load.isOn = false
      await loading
      return { failures: load.failures, rounds: [...load.versions].map(version => Number(version.split('-')[1])) }
    }
    this.#t.teardown(async () => void (await stopLoad()))
    const takes = (round: number) => server.object(each => each.type === 'round' && each.round === round)
    return { server, url: url as string, ask, takes, stopLoad }
  }
}

export const FIRST_WEEK = ['--base', 'base', '--steps', '30', '--batch', '8', '--learning-rate', '0.01']

export const standingOf = async (founder: MurmurProcess): Promise<string> =>
  (await founder.object(({ type }) => type === 'listening')).standing as string
