/** The message by which a peer's worker asks its page for a WebRTC connection. */
export interface DirectMessage {
  type: 'connect'
  /** A port for this connection alone. */
  port: MessagePort
  iceServers: RTCIceServer[]
}

/** What a worker tells its page over that port. Descriptions are SDP, with the candidates gathered in time. */
export type DirectRequest =
  /** Describe this side, as an answer if the other one has made an offer. */
  { type: 'describe'; offer?: string; gatheringMs: number } | { type: 'accept'; answer: string } | { type: 'close' }

export type DirectReply =
  /** The connection's data channel, which is not open yet. */
  | { type: 'channel'; channel: RTCDataChannel }
  | { type: 'description'; description: string }
  /** The connection failed, was lost, or cannot be made in this browser. */
  | { type: 'ended' }
