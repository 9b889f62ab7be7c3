const reasons: Readonly<Record<string, string>> = {
  'no-partner': 'no partner',
  busy: 'partner busy',
  unreachable: 'unreachable',
  'timed-out': 'timed out',
  broken: 'stream broke',
  invalid: 'invalid message',
  'not-finite': 'not finite',
  'too-stale': 'too stale',
  'too-far': 'too far away',
  mismatch: 'another run or shard',
  cancelled: 'cancelled',
}

/** How an exchange ended, in words. */
export function outcomeWords(outcome: string): string {
  return outcome === 'ok' ? 'succeeded' : (reasons[outcome] ?? outcome)
}
