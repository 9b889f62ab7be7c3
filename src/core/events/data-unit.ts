/** What the fields called `tokens` count in a run. A user's own loop reports tokens or examples and does not say which, so it counts items. */
export type DataUnit = 'token' | 'image' | 'item'

interface CountedRun {
  readonly model?: { readonly kind?: string | undefined } | undefined
  readonly data?: { readonly kind?: string | undefined } | undefined
}

/** Says what a run's `tokens` count, from its model and data. */
export function dataUnit(run: CountedRun | undefined): DataUnit {
  if (run?.model?.kind === 'external') return 'item'
  return run?.data?.kind === 'images' ? 'image' : 'token'
}
