/** Less waiting than this is not worth another start. */
const LEAST_MS = 20_000

/** Whether a site has spent most of `wallMs` waiting for the network. */
export const isLinkLimited = (networkMs: number, wallMs: number): boolean => networkMs > Math.max(LEAST_MS, wallMs / 2)

/** What to do about it, in a run with this averaging algorithm. */
export const linkRemedy = (algorithm: string | undefined, isSecure = false): string =>
  algorithm === 'sparse' || isSecure
    ? 'Use larger batches, or train fewer parameters, as with LoRA'
    : 'Use larger batches; if bandwidth is the limit rather than latency, start the run with averaging.algorithm=sparse'
