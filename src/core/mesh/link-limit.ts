/** Less waiting than this does not justify starting the run again with other settings. */
const LEAST_MS = 20_000

/** Whether a site has spent most of `wallMs` waiting for the network. */
export const isLinkLimited = (networkMs: number, wallMs: number): boolean => networkMs > Math.max(LEAST_MS, wallMs / 2)

/** Advice for a site that mostly waits for the network, in a run with this averaging algorithm. */
export const linkRemedy = (algorithm: string | undefined, isSecure = false): string =>
  algorithm === 'sparse' || isSecure
    ? 'Use larger batches, or train fewer parameters, as with LoRA'
    : 'Use larger batches; if bandwidth is the limit rather than latency, start the run with averaging.algorithm=sparse'
