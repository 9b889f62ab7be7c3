import { deriveTransport } from '../../src/network/derived-transport.ts'
import type { VirtualSite } from './virtual-sites.ts'

/** A site that learns at some time that another was removed, or else that the run has ended. */
export const ordered = (seconds: number, removed?: string): VirtualSite => ({
  ports: time => ({
    transport: transport =>
      deriveTransport(transport, {
        orders: {
          hasEnded: () => removed === undefined && time.now() >= 1000 * seconds,
          isRemoved: peer => peer === removed && time.now() >= 1000 * seconds,
          watch(listener) {
            if (time.now() < 1000 * seconds) time.schedule(1000 * seconds, listener)
            return () => {}
          },
        },
      }),
  }),
})
