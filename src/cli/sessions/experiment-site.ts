import { subscribe } from 'node:diagnostics_channel'
import { writeFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { placeSchema } from '../../experiment/real/site-place.ts'
import type { Hello } from '../../tasks/bridge/protocol.ts'
import type { PeerOptions } from '../options/peer-options.ts'
import type { DashboardOption } from '../options/server-options.ts'

interface Asked {
  hello: Hello
  options: PeerOptions & DashboardOption
}

/**
 * Under `murmur experiment`, replaces a training script's options by the site's place and the settings of the arm (the
 * variant being tested), so that one script serves all. Otherwise it changes nothing.
 */
export function inExperiment({ hello, options }: Asked): Asked {
  const { MURMUR_EXPERIMENT, MURMUR_INVITATION } = process.env
  if (!MURMUR_EXPERIMENT || !hello.trainer) return { hello, options }
  const { callers, rule, ...place } = readVariable('MURMUR_EXPERIMENT', placeSchema)
  const arm = readVariable('MURMUR_SETTINGS', z.record(z.string(), z.unknown()))
  const own = Object.entries(hello.settings ?? {}).filter(([key]) => !(key.split('.')[0]! in arm))
  subscribe('net.client.socket', message => {
    const { socket } = message as { socket: Socket }
    socket.prependOnceListener('connect', () => writeFileSync(join(callers, String(socket.localPort)), place.name))
  })
  return {
    hello: { ...hello, invitation: MURMUR_INVITATION || undefined, settings: { ...Object.fromEntries(own), ...arm } },
    // An experiment measures what a lost site costs, so that is no failure.
    options: {
      ...options,
      ...place,
      rule,
      bootstrap: [],
      mdns: false,
      relay: false,
      dashboard: undefined,
      allowMissing: true,
    },
  }
}

function readVariable<T>(name: string, schema: z.ZodType<T>): T {
  try {
    return schema.parse(JSON.parse(process.env[name] ?? ''))
  } catch (cause) {
    throw new MurmurError({
      code: 'USAGE',
      message: `${name} was not set by \`murmur experiment\`: unset MURMUR_EXPERIMENT`,
      cause,
    })
  }
}
