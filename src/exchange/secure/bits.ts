import { rawBytes } from '../../core/raw-bytes.ts'
import { MAX_CHUNK_BYTES } from '../compression/codec.ts'
import { tooLong, tooShort } from '../compression/encoded-bytes.ts'
import type { WireFormat } from '../compression/wire-format.ts'

/** Memory as it is: what stands in it need not be numbers. */
export const bits: WireFormat = {
  name: 'bits',
  encoding: {
    encodedLength: count => 4 * count,
    *encode(values) {
      const bytes = rawBytes(values)
      for (let at = 0; at < bytes.length; at += MAX_CHUNK_BYTES) {
        const part = bytes.subarray(at, at + MAX_CHUNK_BYTES)
        const chunk = new Uint8Array(part.length)
        chunk.set(part)
        yield chunk
      }
    },
    decoder(into) {
      const bytes = rawBytes(into)
      let received = 0
      return {
        write(chunk) {
          if (received + chunk.length > bytes.length) throw tooLong(bytes.length)
          bytes.set(chunk, received)
          received += chunk.length
        },
        end() {
          if (received < bytes.length) throw tooShort(received, bytes.length)
        },
      }
    },
  },
}
