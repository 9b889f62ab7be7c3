/** One process of a site. Under churn a site has several, one after the other. */
export interface Life {
  /** Whether an earlier process of the site was killed, so that the run has begun without this one. */
  isRestart: boolean
  /** Fires when the process is to die at once, as in a crash. */
  killed: AbortSignal
  /** Call it when the process has made a step. */
  onStep(): void
}

/** Decides when the processes of a swarm's sites die and start again. */
export interface Lives {
  /**
   * Runs a site's processes until one ends by itself.
   * @param run starts a process, and resolves when it has ended
   * @returns that process's result; undefined if the run ended while the site was down
   */
  live<T>(site: number, run: (life: Life) => Promise<T>): Promise<T | undefined>
}
