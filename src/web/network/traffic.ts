/** About the bytes that a packet carries, and those that IP, TCP and TLS add to it. A data plan counts both. */
const PACKET = { payload: 1400, headers: 80 }

const onWire = (bytes: number): number => bytes + PACKET.headers * Math.ceil(bytes / PACKET.payload)

let total = 0

/** The bytes that this thread's connections have sent and received, with all framing. */
export const trafficBytes = (): number => total

/** Adds whatever crosses a WebSocket or a data channel from now on to `trafficBytes`. */
export function countTraffic(carrier: EventTarget & { send(data: Uint8Array<ArrayBuffer>): void }): void {
  const send = carrier.send.bind(carrier)
  carrier.send = data => {
    total += onWire(data.byteLength)
    send(data)
  }
  carrier.addEventListener('message', event => {
    total += onWire((event as Event & { data: Partial<ArrayBuffer> }).data.byteLength ?? 0)
  })
}
