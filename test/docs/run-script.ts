import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { ExecutionContext } from 'ava'
import { type MurmurProcess, spawnMurmur } from '../support/murmur-process.ts'
import { commandsOf } from './pages.ts'
import { tinyArguments } from './tiny-arguments.ts'

export interface Shell {
  cwd: string
  env: Record<string, string>
}

export const SERVER = 'http://127.0.0.1:8788/'

/** For commands that run until Ctrl-C: the JSON field that says they are ready, and the text in the page that its value replaces. */
const SERVICES: Record<string, [field: string, placeholder?: string]> = {
  serve: ['url', SERVER],
  dashboard: ['url'],
  lend: ['invitations', '<invitation>'],
  bootstrap: ['addresses', '<bootstrap>'],
}

/** Runs a code block as a reader with several terminals would, and expects every command to exit with 0. */
export async function runScript(t: ExecutionContext, script: string, shell: Shell): Promise<void> {
  const commands = commandsOf(script)
  const swarm = 1 + commands.filter(([, name]) => name === 'join').length
  const printed = new Map<string, string>()
  const fill = (word: string) => printed.entries().reduce((text, [from, to]) => text.replace(from, to), word)
  const peers: MurmurProcess[] = []
  const services: MurmurProcess[] = []
  const succeeds = async ({ ended }: MurmurProcess) => {
    const { code, err } = await ended
    t.is(code, 0, `${script}\n${err}`)
  }

  for (const [program, ...words] of commands) {
    const args = words.map(fill)
    if (program === 'curl' && printed.has(SERVER) && words[0]?.startsWith(SERVER)) {
      await t.notThrowsAsync(promisify(execFile)('curl', ['--fail', '--noproxy', '*', ...args]))
      continue
    }
    t.is(program, 'murmur', `Mark this block with <!-- not-run: reason -->:\n${script}`)
    const [name = ''] = args
    if (args.includes('--help')) {
      const { stdout } = await promisify(execFile)(process.execPath, ['bin/murmur.js', ...args])
      t.true(stdout.startsWith(`Usage: murmur ${name}`))
      continue
    }
    if (name !== 'join') await Promise.all(peers.splice(0).map(succeeds))
    const isPeer = name === 'start' || name === 'join'
    // Otherwise a run this short would be over before anybody joins, or wait for a partner that the block lacks.
    const quorum = name === 'start' && !args.includes('--wait-for') ? ['--wait-for', String(swarm)] : []
    const child = spawnMurmur(t, [...tinyArguments(args, shell.cwd), ...quorum], shell)
    const ready = isPeer || args.includes('--share') ? SERVICES.lend : SERVICES[name]
    if (!ready) {
      await succeeds(child)
      continue
    }
    const [field, placeholder] = ready
    const { [field]: value } = await child.object(object => field in object)
    if (placeholder) printed.set(placeholder, String([value].flat()[0]))
    if (isPeer) peers.push(child)
    else services.push(child)
  }

  await Promise.all(peers.map(succeeds))
  for (const service of services.reverse()) {
    service.kill('SIGINT')
    await succeeds(service)
  }
}

/** Runs an example of the library against the source. */
export async function runProgram(t: ExecutionContext, code: string, { cwd, env }: Shell): Promise<void> {
  const source = code.replace("'murmur-mesh'", JSON.stringify(import.meta.resolve('../../src/index.ts')))
  await writeFile(join(cwd, 'example.mts'), source)
  await t.notThrowsAsync(
    promisify(execFile)(process.execPath, ['example.mts'], { cwd, env: { ...process.env, ...env } }),
  )
}
