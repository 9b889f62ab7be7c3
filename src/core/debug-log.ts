import { isErrorCode } from './errors.ts'

// The log behind `DEBUG=murmur:*`. People paste it into bug reports, so a line holds only ids, numbers and words from our source:
// no message's content, and no error's text, which may quote data or an invitation.

const AREAS = ['state', 'connection', 'request', 'topic', 'traffic', 'discarded'] as const

type Logger = ((format: string, ...values: unknown[]) => void) & { enabled: boolean }

/** The areas that are switched on. `debug.state?.(…)` does not even compute its arguments otherwise. */
export const debug: Partial<Record<(typeof AREAS)[number], Logger>> = {}

/**
 * Switches on the areas that `logger` enables. The real network passes the logger in, so that other commands and
 * simulations need not load it.
 */
export function openDebugLog(logger: (namespace: string) => Logger): void {
  for (const area of AREAS) {
    const log = logger(`murmur:${area}`)
    if (log.enabled) debug[area] = log
    else delete debug[area]
  }
}

/** An error's code or class, and where it was thrown: "TIMED_OUT at deadline.ts:26". */
export function describeFailure(error: unknown): string {
  if (!(error instanceof Error) || error.name === 'AbortError' || isErrorCode(error, 'CANCELLED')) return 'CANCELLED'
  const { code, name, message, stack = '' } = error as Error & { code?: unknown }
  const kind = typeof code === 'string' && /^[A-Z_]+$/.test(code) ? code : name
  const frames = stack.includes(message) ? stack.slice(stack.indexOf(message) + message.length) : ''
  const place = /^ +at .*[/\\]([\w.-]+:\d+):\d+\)?$/m.exec(frames)?.[1]
  return place ? `${kind} at ${place}` : kind
}

/** A `catch` handler for a failure that the peer can go on after. Logs it, unless the task was merely stopped. */
export function discard(task: string): (error: unknown) => undefined {
  return error => {
    if (debug.discarded && describeFailure(error) !== 'CANCELLED')
      debug.discarded('%s: %s', task, describeFailure(error))
  }
}
