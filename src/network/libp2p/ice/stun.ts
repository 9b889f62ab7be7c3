/**
 * The size of a STUN header. This file implements STUN's Binding method (RFC 8489), by which a host behind NAT learns
 * its public address.
 */
import { randomBytes } from 'node:crypto'
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { isIP, isIPv6 } from 'node:net'
import { multiaddr } from '@multiformats/multiaddr'
import { pEvent } from 'p-event'
import { systemClock } from '../../../core/time/clock.ts'
import { hostOf } from '../../host.ts'
import { Quota } from '../../quota.ts'
import type { Endpoint } from '../addresses.ts'

const HEADER_BYTES = 20
const BINDING_REQUEST = 0x0001
const BINDING_SUCCESS = 0x0101
const MAGIC_COOKIE = 0x2112a442
const XOR_MAPPED_ADDRESS = 0x0020

/** The limit on responses to one host. The source of a datagram can be forged, and its owner must not be flooded. */
const RESPONSES = { most: 100, ms: 1_000 }

const RETRANSMIT_MS = 500

/** Answers Binding requests until the socket is closed. Rejects if the port cannot be bound. */
export async function serveStun({ host, port }: Endpoint): Promise<Socket> {
  const socket = createSocket(isIPv6(host) ? { type: 'udp6', ipv6Only: true } : { type: 'udp4' })
  const quota = new Quota(systemClock, RESPONSES)
  socket.on('error', () => {}) // a client retransmits
  socket.on('message', (request, from) => {
    if (!isMessage(request, BINDING_REQUEST) || from.port === 0 || !quota.admits(hostOf(from.address))) return
    socket.send(bindingResponse(request, { host: from.address, port: from.port }), from.port, from.address)
  })
  try {
    await once(socket.bind(port, host), 'listening')
    return socket
  } catch (error) {
    socket.close()
    throw error
  }
}

/** Whether the server responds before the signal fires. */
export async function answersStun({ host, port }: Endpoint, signal: AbortSignal): Promise<boolean> {
  const request = randomBytes(HEADER_BYTES)
  request.writeUInt32BE(BINDING_REQUEST << 16, 0)
  request.writeUInt32BE(MAGIC_COOKIE, 4)
  await using socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4')
  // A failed send is ignored: the request is repeated, and without any answer the result is false.
  const send = (): void => socket.send(request, port, host, () => {})
  using _retransmission = setInterval(send, RETRANSMIT_MS)
  send()
  const filter = (response: Buffer): boolean =>
    isMessage(response, BINDING_SUCCESS) && maskOf(response).equals(maskOf(request))
  return await pEvent(socket, 'message', { filter, signal }).then(
    () => true,
    () => false,
  )
}

export function bindingResponse(request: Buffer, { host, port }: Endpoint): Buffer {
  const mask = maskOf(request)
  // A binary multiaddr is one byte for the IP version, and the address.
  const address = multiaddr(`/ip${isIP(host)}/${host.replace(/%.*/, '')}`).bytes.subarray(1)
  const response = Buffer.alloc(HEADER_BYTES + 8 + address.length)
  response.writeUInt16BE(BINDING_SUCCESS, 0)
  response.writeUInt16BE(response.length - HEADER_BYTES, 2)
  response.set(mask, 4)
  response.writeUInt16BE(XOR_MAPPED_ADDRESS, 20)
  response.writeUInt16BE(4 + address.length, 22)
  response.writeUInt16BE(isIPv6(host) ? 2 : 1, 24)
  response.writeUInt16BE(port ^ mask.readUInt16BE(0), 26)
  for (const [i, byte] of address.entries()) response[28 + i] = byte ^ mask[i]!
  return response
}

/** The magic cookie and the transaction id. */
function maskOf(message: Buffer): Buffer {
  return message.subarray(4, HEADER_BYTES)
}

function isMessage(bytes: Buffer, type: number): boolean {
  return (
    bytes.length >= HEADER_BYTES &&
    bytes.readUInt16BE(0) === type &&
    bytes.readUInt16BE(2) === bytes.length - HEADER_BYTES &&
    bytes.readUInt32BE(4) === MAGIC_COOKIE
  )
}
