/** How much of what a site learns reaches the shared model under `sparse` averaging. */
export interface Delivery {
  /** Share of the values that an update carries. */
  density: number
  /** Local steps between two updates of a value. */
  period: number
  /**
   * Share of this site's change since its start that has reached the shared model, in [0, 1]. It lags during the run, and
   * rises with the final flush.
   */
  delivered: number
  /** What keeps the site from sending more. */
  limit: 'none' | 'processor' | 'link'
  /** With `link`: the peer id of the site whose link it is, which may be this site. */
  limitedBy?: string | undefined
}
