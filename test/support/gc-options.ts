/**
 * Node options for test processes. They are short and share busy cores, where collecting seldom and without helper threads takes the
 * least processor time. V8 keeps its cached code under these, unlike under most flags.
 */
export const GC_OPTIONS: readonly string[] = ['--min-semi-space-size=16', '--single-threaded-gc']
