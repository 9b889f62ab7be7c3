/** `GET /invitation.json`: whom a page's peer connects to, at the host and port that the page came from. */
export interface PageInvitation {
  /** Id of the peer that serves the page. */
  peer: string
  /** The name by which others know that peer. */
  name: string
  /** What stands behind `#` in an invitation. Undefined for a bootstrap node, which belongs to no run. */
  admission?: string
}
