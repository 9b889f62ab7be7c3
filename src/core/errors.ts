/**
 * The failures that a user or another peer can cause. Callers check `code`, never the message.
 * The command line maps each code to its own exit code (`cli/terminal/exit-codes.ts`).
 */
export type ErrorCode =
  | 'USAGE' // an invalid command-line argument or option
  | 'SPECIFICATION_INVALID' // an unknown or wrong key in run.yaml
  | 'CORPUS_MISSING' // no file matches the data paths
  | 'DATA_INVALID' // a data file is binary, damaged or in an unknown encoding, or has a broken record
  | 'CORPUS_TOO_SMALL' // less text than one window per partition, or too few units or classes to split
  | 'TOKENIZER_INVALID' // a tokenizer file that is missing, damaged or not the run's
  | 'MODEL_MISSING' // the file of the run's model is not on this machine
  | 'MODEL_MISMATCH' // that file differs from the run's
  | 'MODEL_INVALID' // a model's module lacks an export, throws or returns an invalid value
  | 'MODEL_GATED' // the Hub wants its licence accepted, and a token
  | 'DOWNLOAD_FAILED' // the Hub cannot be reached, or sent a damaged file
  | 'PORT_IN_USE' // a listen address that is in use or not of this machine
  | 'TOPOLOGY_IMPOSSIBLE' // a topology that does not exist for this number of peers or this algorithm
  | 'INVITATION_MALFORMED' // not a multiaddr with a peer id
  | 'NOT_ADMITTED' // a private run, whose peers do not let this one in
  | 'PEER_UNREACHABLE' // no peer answered at the invitation's addresses
  | 'BUSY' // all peers that could do it have no room now; `details.retryAfter` says in how many seconds they may
  | 'RUN_MISMATCH' // the run differs from the expected one, or from the one in the run directory
  | 'TERMS_REFUSED' // the run's settings are not those that this site agreed to
  | 'PRIVACY_SPENT' // earlier rounds left too little of the privacy budget for this one
  | 'ANSWER_NEEDED' // only the user can decide how to go on; `details.flag` says yes to `details.question`, and `details.more` has any others
  | 'SITE_MISSING' // the run has ended and its model is saved, but lacks the sites of `details.missing`
  | 'PROTOCOL_MISMATCH' // the other peer uses another protocol version
  | 'STATE_UNAVAILABLE' // no live peer could transfer its parameters
  | 'CHECKPOINT_INVALID' // truncated, modified or of another model
  | 'RECORD_INVALID' // the record of a cell of an experiment, or of a run to replay, is damaged or empty
  | 'FORMAT_TOO_NEW' // a file or an invitation from a newer murmur
  | 'STORAGE_FAILED' // full, read-only or forbidden disk
  | 'KERNEL_UNSUPPORTED' // a tfjs kernel that cannot be traced
  | 'BACKEND_UNAVAILABLE' // the requested backend does not load on this machine
  | 'CHANNEL_BROKEN' // a stream to a peer was reset or ended in the middle
  | 'MESSAGE_INVALID' // a message that fails its schema, size or version check
  | 'VALUES_INVALID' // NaN or infinity where finite parameters were expected
  | 'CANCELLED' // the caller's signal fired, or this process stood still
  | 'TIMED_OUT' // a deadline passed
  | 'STALLED' // a simulation without further events that has not finished
  | 'TRAINER_FAILED' // the trainer's worker died or its step threw
  | 'NOT_SURVIVED' // a fault did more harm to a swarm than it may
  | 'CELLS_FAILED' // every cell of an experiment has failed

export interface MurmurErrorInit {
  code: ErrorCode
  /** One line: the problem, its location and the expected value. */
  message: string
  /** Machine-readable details (key, value, expected, peer, path...). Must support structured cloning. */
  details?: Readonly<Record<string, unknown>>
  cause?: unknown
}

/** A failure that a user or another peer can cause, with a code that callers can check. */
export class MurmurError extends Error {
  override readonly name = 'MurmurError'
  readonly code: ErrorCode
  readonly details: Readonly<Record<string, unknown>>

  constructor(init: MurmurErrorInit) {
    super(init.message, { cause: init.cause })
    this.code = init.code
    this.details = init.details ?? {}
  }
}

/** The error for an invalid argument or option. */
export const usage = (message: string): MurmurError => new MurmurError({ code: 'USAGE', message })

/** The error as plain data, for other threads and peers. */
export interface ErrorData {
  code: ErrorCode
  message: string
  details: Readonly<Record<string, unknown>>
}

/** Converts anything thrown to plain data. An error without a code of ours gets the code `fallback`. */
export function errorToData(error: unknown, fallback: ErrorCode): ErrorData {
  if (error instanceof MurmurError) return { code: error.code, message: error.message, details: error.details }
  return { code: fallback, message: messageOf(error), details: {} }
}

export function isErrorCode(error: unknown, code: ErrorCode): error is MurmurError {
  return error instanceof MurmurError && error.code === code
}

/** The message of anything thrown, which need not be an `Error`. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** Wraps a thrown value in an `Error`, unless it is one. */
export function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error))
}
