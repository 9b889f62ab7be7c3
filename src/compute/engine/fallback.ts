import { isErrorCode, type MurmurError } from '../../core/errors.ts'
import { type BackendName, type BuiltInBackend, isEager } from './engine.ts'

/** Reports a fallback to another backend. */
export interface BackendNotice {
  reason: 'KERNEL_UNSUPPORTED' | 'BACKEND_UNAVAILABLE'
  /** Kernels that cannot be traced; empty if the backend is unavailable. */
  kernels: readonly string[]
  from: BackendName
  to: BackendName
  /** One readable line about the fallback. */
  message: string
}

/** Backends in the order of preference. */
export interface BackendOrder<Name extends BackendName = BuiltInBackend> {
  /** The backends' names; there is at least one. */
  names: readonly Name[]
  /** `required` if the first backend was requested by name, and so must be available. */
  first: 'required' | 'preferred'
}

export interface FallbackInit {
  /** Whether to throw instead of falling back to another backend. @default false */
  strict?: boolean
  /** Is called with each reason for a fallback to another backend. */
  onNotice?: (notice: BackendNotice) => void
}

interface Fault {
  from: BackendName
  error: MurmurError
}

/**
 * The result of `attempt` for the first backend on which it succeeds. Models that cannot be traced
 * (`KERNEL_UNSUPPORTED`) fall back to tfjs's own backends. If a backend that was not requested by name is unavailable
 * (`BACKEND_UNAVAILABLE`), the next one is tried. Other errors are thrown.
 * @throws the first error if no backend succeeds
 */
export async function onFirstBackend<T, Name extends BackendName>(
  { names, first }: BackendOrder<Name>,
  { strict = false, onNotice }: FallbackInit,
  attempt: (name: Name) => Promise<T>,
): Promise<T> {
  const faults: Fault[] = []
  for (const name of names) {
    // Tracing does not depend on the provider, so the other traced backends would fail too.
    if (!isEager(name) && faults.some(({ error }) => error.code === 'KERNEL_UNSUPPORTED')) continue
    try {
      const result = await attempt(name)
      for (const fault of faults) onNotice?.(noticeOf(fault, name))
      return result
    } catch (error) {
      const absent = isErrorCode(error, 'BACKEND_UNAVAILABLE')
      if (strict || !(absent || isErrorCode(error, 'KERNEL_UNSUPPORTED'))) throw error
      if (absent && first === 'required' && faults.length === 0) throw error
      // A missing eager backend is reported only if it was requested.
      if (!(absent && isEager(name) && faults.length > 0)) faults.push({ from: name, error })
    }
  }
  throw faults[0]!.error
}

function noticeOf({ from, error }: Fault, to: BackendName): BackendNotice {
  const outcome = isEager(to)
    ? `so the model runs operation by operation on ${to}, which is much slower`
    : `${to} is used instead`
  return {
    reason: error.code as BackendNotice['reason'],
    kernels: (error.details.kernels as readonly string[] | undefined) ?? [],
    from,
    to,
    message: `${error.message}; ${outcome}`.replace(/\s+/g, ' '),
  }
}
