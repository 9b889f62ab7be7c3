/** The places that a server has for other peers' inference requests, beside those of its own users. */
export interface GuestPlaces {
  /** The number of places that another peer could get at present. */
  readonly free: number
  /**
   * Takes a place at once.
   * @param host the peer's network address. Places count by it, since a new identity costs nothing
   * @returns a function that frees the place; call it once
   * @throws MurmurError `BUSY`, with the seconds after which there may be room as `details.retryAfter`
   */
  take(host: string): () => void
}
