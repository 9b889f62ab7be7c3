/** One line of `murmur doctor`. */
export interface Finding {
  name: string
  /** `missing`: absent and optional. `problem`: present but broken, or absent and required. */
  status: 'ok' | 'missing' | 'problem'
  /** One line that says what was found, or why it does not work. */
  found: string
  /** How to fix the problem. */
  remedy?: string
  /** Whether training is impossible without the thing that was checked. */
  essential?: boolean
}

/** Makes a group of findings. Throws only when its signal fires. */
export type Probe = (signal: AbortSignal) => Promise<Finding[]>
