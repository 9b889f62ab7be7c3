import type { Health } from '../../dashboard/api/health.ts'
import { formatMoment } from '../format.ts'
import type { Style } from '../paint.ts'
import { type Span, span } from './line.ts'

const STYLES: Readonly<Record<Health['level'], Style>> = {
  waiting: 'accent',
  healthy: 'good',
  warning: 'bad',
  critical: 'bad',
  finished: 'good',
  stopped: 'strong',
}

/** Formats the one-sentence verdict on a swarm's health, with its time in the reader's time zone. */
export function healthLine({ level, sentence, since }: Health, now: number): Span[] {
  return [span(since === null ? sentence : sentence.replace('{since}', formatMoment(since, now)), STYLES[level])]
}
