import type { DirectMessage, DirectReply, DirectRequest } from '../api/direct-protocol.ts'

/** Browsers have WebRTC in pages only: makes one connection for the worker at the other end of the port, which gets its channel. */
export function openDirectConnection({ port, iceServers }: DirectMessage): void {
  const connection = new RTCPeerConnection({ iceServers })
  const tell = (reply: DirectReply, transfer: Transferable[] = []) => port.postMessage(reply, transfer)
  const end = () => {
    connection.close()
    tell({ type: 'ended' })
  }
  connection.addEventListener('connectionstatechange', () => {
    if (connection.connectionState === 'failed') end()
  })
  port.addEventListener('message', ({ data }: MessageEvent<DirectRequest>) => {
    answer(connection, data, tell).catch(end)
  })
  try {
    const channel = connection.createDataChannel('', { negotiated: true, id: 0 })
    tell({ type: 'channel', channel }, [channel]) // later it could not be transferred any more
    port.start()
  } catch {
    end()
  }
}

async function answer(
  connection: RTCPeerConnection,
  request: DirectRequest,
  tell: (reply: DirectReply) => void,
): Promise<void> {
  if (request.type === 'close') return connection.close()
  if (request.type === 'accept') return await connection.setRemoteDescription({ type: 'answer', sdp: request.answer })
  if (request.offer !== undefined) await connection.setRemoteDescription({ type: 'offer', sdp: request.offer })
  await connection.setLocalDescription()
  await Promise.race([allCandidates(connection), new Promise(resolve => setTimeout(resolve, request.gatheringMs))])
  tell({ type: 'description', description: connection.localDescription!.sdp })
}

async function allCandidates(connection: RTCPeerConnection): Promise<void> {
  while (connection.iceGatheringState !== 'complete') {
    await new Promise(resolve => connection.addEventListener('icegatheringstatechange', resolve, { once: true }))
  }
}
