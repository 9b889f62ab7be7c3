let total = 0

/** The bytes that this thread's connections have sent and received, with libp2p's framing and encryption. */
export const trafficBytes = (): number => total

/** Adds whatever crosses a WebSocket or a data channel from now on to `trafficBytes`. */
export function countTraffic(carrier: EventTarget & { send(data: Uint8Array<ArrayBuffer>): void }): void {
  const send = carrier.send.bind(carrier)
  carrier.send = data => {
    total += data.byteLength
    send(data)
  }
  carrier.addEventListener('message', event => {
    total += (event as Event & { data: Partial<ArrayBuffer> }).data.byteLength ?? 0
  })
}
