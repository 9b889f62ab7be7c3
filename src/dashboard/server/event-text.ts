import type { StreamEvents } from '../api/stream.ts'

/** An event of the dashboard's stream, as the browser receives it. */
export function eventText<K extends keyof StreamEvents>(event: K, data: StreamEvents[K], id: string): string {
  return `event: ${event}\nid: ${id}\ndata: ${JSON.stringify(data)}\n\n`
}
