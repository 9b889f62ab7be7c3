/**
 * `GET /api/join`: the link by which browsers join the swarm. It is an invitation, so only browsers on the machine that serves the
 * dashboard get it.
 */
export interface JoinLink {
  url: string
  /** The link's QR code, as SVG; null for a link that works on this machine alone. */
  code: string | null
}
