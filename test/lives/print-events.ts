import type { Play, Recorded } from './play.ts'

function describe(event: Recorded): string | undefined {
  if (event.type === 'state' && event.fraction === undefined) return `${event.state} ${event.detail ?? ''}`
  if (event.type === 'warning') return `${event.reason}: ${event.message}`
  if (event.type === 'result') return `ends with ${event.model.slice(0, 8)}, missing ${JSON.stringify(event.missing)}`
  return undefined
}

export function printEvents(play: Play): void {
  const steps: Record<string, number> = {}
  for (const event of play.events) {
    if (event.type === 'step') steps[event.by] = event.step
    if (describe(event)) console.log(`${event.at.toFixed(1)} ${event.by}@${steps[event.by] ?? 0} ${describe(event)}`)
  }
}
