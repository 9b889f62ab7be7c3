import type { ErrorCode } from '../core/errors.ts'

/** Exit codes without an `ErrorCode`. bin/murmur.js repeats `NODE_TOO_OLD`, because it can import nothing. */
export const SUCCESS = 0
export const UNEXPECTED = 1
export const NODE_TOO_OLD = 3
const INTERRUPTED_TWICE = 130

interface ExitCode {
  exit: number
  meaning: string
}

/** One exit code per kind of failure, so that scripts can tell them apart. A test compares docs/reference/exit-codes.md. */
const failures: Record<ErrorCode, ExitCode> = {
  USAGE: { exit: 2, meaning: 'An unknown command or option, or an invalid argument.' },
  SPECIFICATION_INVALID: {
    exit: 10,
    meaning: 'An unknown key or an invalid value in run.yaml, `--set` or an experiment file.',
  },
  CORPUS_MISSING: { exit: 11, meaning: 'No file matches the data paths.' },
  CORPUS_TOO_SMALL: {
    exit: 12,
    meaning: 'The data is too small for one training window and one validation window, or for its partitions.',
  },
  TOKENIZER_INVALID: { exit: 13, meaning: "A tokenizer file is missing or damaged, or differs from the run's." },
  MODEL_MISSING: {
    exit: 14,
    meaning:
      'A model is not on this machine or the Hub, no peer can send it, its path leads out of the run folder, or `join` lacks `--model` or `--rule`.',
  },
  MODEL_MISMATCH: {
    exit: 15,
    meaning: "The file of a model or rule differs from the run's, or an adapter belongs to another base.",
  },
  MODEL_INVALID: {
    exit: 16,
    meaning: 'A custom model or rule lacks an export, throws, or returns something unexpected.',
  },
  TOPOLOGY_IMPOSSIBLE: { exit: 17, meaning: 'The topology does not support this number of peers or this algorithm.' },
  DATA_INVALID: {
    exit: 18,
    meaning:
      'A data file is binary, damaged or not in UTF-8 or UTF-16, or has a broken record or unknown fields. Or the data is ambiguous, such as a column that may name splits, and the message names the setting that decides it.',
  },
  INVITATION_MALFORMED: {
    exit: 20,
    meaning: 'The invitation is incomplete or altered, or its address is not a multiaddr that ends in a peer id.',
  },
  PEER_UNREACHABLE: { exit: 21, meaning: "No peer answered at the invitation's address." },
  PORT_IN_USE: { exit: 22, meaning: 'A listen address is in use, or belongs to another machine.' },
  RUN_MISMATCH: {
    exit: 23,
    meaning:
      'The swarm or the run directory belongs to another run or round. Or `--secure` has refused a run without secure aggregation, or new settings would drop it without saying so.',
  },
  PROTOCOL_MISMATCH: { exit: 24, meaning: 'The remote peer uses another protocol version.' },
  STATE_UNAVAILABLE: { exit: 25, meaning: 'No live peer could send its parameters.' },
  MESSAGE_INVALID: { exit: 26, meaning: 'A message failed its schema, size or version check.' },
  CHANNEL_BROKEN: { exit: 27, meaning: 'A stream closed before a message was complete.' },
  NOT_ADMITTED: {
    exit: 28,
    meaning: 'The run is private, and the invitation is missing, expired, revoked or for another peer.',
  },
  BUSY: { exit: 29, meaning: 'All peers that could serve the request are busy.' },
  CHECKPOINT_INVALID: {
    exit: 30,
    meaning: 'A checkpoint or model file is truncated, altered or not supported, or belongs to another model.',
  },
  STORAGE_FAILED: { exit: 31, meaning: 'A file or folder is missing, in use or not writable, or the disk is full.' },
  RECORD_INVALID: {
    exit: 32,
    meaning: 'The records of a run or an experiment cell are damaged or empty.',
  },
  DOWNLOAD_FAILED: { exit: 33, meaning: 'The Hugging Face Hub cannot be reached, or a download failed its checksum.' },
  MODEL_GATED: { exit: 34, meaning: 'The Hub model is gated: request access on its page, and set `HF_TOKEN`.' },
  FORMAT_TOO_NEW: { exit: 35, meaning: 'A file or an invitation is from a newer murmur.' },
  TERMS_REFUSED: {
    exit: 36,
    meaning: "The run's settings differ from those that this site agreed to; `murmur accept` agrees to them.",
  },
  PRIVACY_SPENT: { exit: 37, meaning: "This site's privacy budget ran out in a later round, before its last step." },
  ANSWER_NEEDED: {
    exit: 38,
    meaning: 'Only you can decide how to go on, and there is no terminal to ask at. The message names the flag.',
  },
  SITE_MISSING: {
    exit: 39,
    meaning:
      'The run has ended and its model is saved, but may lack the data of a site that neither left nor was removed. `--allow-missing` accepts that.',
  },
  BACKEND_UNAVAILABLE: {
    exit: 40,
    meaning: 'The compute backend does not work on this machine; `murmur doctor` says why.',
  },
  KERNEL_UNSUPPORTED: { exit: 41, meaning: 'The model uses a TensorFlow.js kernel that cannot be traced.' },
  VALUES_INVALID: { exit: 42, meaning: 'Parameters became NaN or infinite.' },
  TRAINER_FAILED: { exit: 43, meaning: 'The trainer crashed.' },
  CANCELLED: { exit: 50, meaning: 'Interrupted by Ctrl-C before there was a result.' },
  TIMED_OUT: {
    exit: 51,
    meaning:
      'A deadline passed, too few sites joined within `--wait-timeout`, or fewer than `--min-sites` finished a round.',
  },
  STALLED: { exit: 52, meaning: 'A simulation is deadlocked. This is a bug in murmur.' },
  NOT_SURVIVED: {
    exit: 53,
    meaning: '`murmur chaos` found a peer that hangs, or that stalled although no fault targeted it.',
  },
}

export function exitCodeOf(code: ErrorCode): number {
  return failures[code].exit
}

export const errorCodeOf = (exit: number | null): ErrorCode | undefined =>
  (Object.keys(failures) as ErrorCode[]).find(code => failures[code].exit === exit)

/** Every exit code with its meaning, in numerical order: the rows of docs/reference/exit-codes.md. */
export function exitCodeTable(): (ExitCode & { name: string })[] {
  return [
    { exit: SUCCESS, name: '', meaning: 'Success. Also for `start`, `join` and `train` after one Ctrl-C.' },
    { exit: UNEXPECTED, name: '', meaning: 'A bug in murmur. `MURMUR_DEBUG=1` prints the stack.' },
    { exit: NODE_TOO_OLD, name: '', meaning: 'This Node is too old to run murmur.' },
    ...Object.entries(failures).map(([name, failure]) => ({ name, ...failure })),
    { exit: INTERRUPTED_TWICE, name: '', meaning: 'Stopped at once by a second Ctrl-C.' },
  ].toSorted((a, b) => a.exit - b.exit)
}
