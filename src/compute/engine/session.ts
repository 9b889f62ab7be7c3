import type { TracedBackend } from './engine.ts'

export type Elements = Float32Array | Int32Array

/** Memory of a graph's inputs and outputs by name. Bound memory is read and written in place in every run. */
export type Bindings = Readonly<Record<string, Elements>>

export interface SessionInit {
  provider: TracedBackend
  threads: number
}

/** A compiled graph whose large inputs and outputs are bound to given memory. */
export interface Session {
  /** Runs with the unbound inputs from `feeds`; returns the unbound outputs. */
  run(feeds: Bindings): Promise<Readonly<Record<string, Elements>>>
  release(): Promise<void>
}

export interface BindableSession extends Session {
  /** Replaces the memory of all bound inputs and outputs, so that equal layers share a session. */
  bind(bound: Bindings): void
}

/** @throws TypeError if a named input is missing from the feeds */
export function requireInputs(names: Iterable<string>, feeds: Bindings): void {
  const missing = [...names].find(name => !feeds[name])
  if (missing) throw new TypeError(`Expected \`${missing}\` among the inputs, got ${Object.keys(feeds).join(', ')}`)
}

/** Waits for several sessions to open. If one fails, the others are released. */
export async function allOrNone<Open extends Pick<Session, 'release'>>(
  sessions: readonly Promise<Open>[],
): Promise<Open[]> {
  try {
    return await Promise.all(sessions)
  } catch (error) {
    await Promise.allSettled(sessions.map(async session => (await session).release()))
    throw error
  }
}

export async function releaseAll(sessions: readonly Pick<Session, 'release'>[]): Promise<void> {
  await Promise.all(sessions.map(session => session.release()))
}
