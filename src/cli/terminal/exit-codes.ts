import type { ErrorCode } from '../../core/errors.ts'

/** Exit codes without an `ErrorCode`. bin/murmur.js repeats `NODE_TOO_OLD`, because it can import nothing. */
export const SUCCESS = 0
export const UNEXPECTED = 1
export const NODE_TOO_OLD = 3
const INTERRUPTED_TWICE = 130

/** One exit code per kind of failure, so that scripts can tell them apart. docs/reference/exit-codes.md explains each. */
const failures: Record<ErrorCode, number> = {
  USAGE: 2,
  SPECIFICATION_INVALID: 10,
  CORPUS_MISSING: 11,
  CORPUS_TOO_SMALL: 12,
  TOKENIZER_INVALID: 13,
  MODEL_MISSING: 14,
  MODEL_MISMATCH: 15,
  MODEL_INVALID: 16,
  TOPOLOGY_IMPOSSIBLE: 17,
  DATA_INVALID: 18,
  INVITATION_MALFORMED: 20,
  PEER_UNREACHABLE: 21,
  PORT_IN_USE: 22,
  RUN_MISMATCH: 23,
  PROTOCOL_MISMATCH: 24,
  STATE_UNAVAILABLE: 25,
  MESSAGE_INVALID: 26,
  CHANNEL_BROKEN: 27,
  NOT_ADMITTED: 28,
  BUSY: 29,
  CHECKPOINT_INVALID: 30,
  STORAGE_FAILED: 31,
  RECORD_INVALID: 32,
  DOWNLOAD_FAILED: 33,
  MODEL_GATED: 34,
  FORMAT_TOO_NEW: 35,
  TERMS_REFUSED: 36,
  PRIVACY_SPENT: 37,
  ANSWER_NEEDED: 38,
  SITE_MISSING: 39,
  BACKEND_UNAVAILABLE: 40,
  KERNEL_UNSUPPORTED: 41,
  VALUES_INVALID: 42,
  TRAINER_FAILED: 43,
  CANCELLED: 50,
  TIMED_OUT: 51,
  STALLED: 52,
  NOT_SURVIVED: 53,
  CELLS_FAILED: 54,
}

export function exitCodeOf(code: ErrorCode): number {
  return failures[code]
}

export const errorCodeOf = (exit: number | null): ErrorCode | undefined =>
  (Object.keys(failures) as ErrorCode[]).find(code => failures[code] === exit)

/** Every exit code with its error code, in numerical order: the rows of docs/reference/exit-codes.md. */
export function exitCodeTable(): { exit: number; name: string }[] {
  return [
    ...[SUCCESS, UNEXPECTED, NODE_TOO_OLD, INTERRUPTED_TWICE].map(exit => ({ exit, name: '' })),
    ...Object.entries(failures).map(([name, exit]) => ({ exit, name })),
  ].toSorted((a, b) => a.exit - b.exit)
}
