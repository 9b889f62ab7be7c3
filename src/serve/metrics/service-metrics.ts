import type { ServerResponse } from 'node:http'
import { Counter, Gauge, Histogram, Registry, Summary } from 'prom-client'
import type { Clock } from '../../core/time/clock.ts'
import type { CostMeter } from '../../peer/training/cost/cost-meter.ts'
import { costMetrics } from '../../run/records/cost-metrics.ts'
import { costOf } from '../../run/records/cost-totals.ts'
import type { AnswerMeter } from '../answer/answers.ts'
import type { Origin } from '../escalation/origin.ts'
import type { FairQueue } from '../queue/fair-queue.ts'

/** Percentiles are of the last ten minutes. */
const RECENT = { percentiles: [0.5, 0.95], maxAgeSeconds: 600, ageBuckets: 5 }

const CONFIDENCE = Array.from({ length: 10 }, (_, i) => (i + 1) / 10)

/** Counts what a model server does, as Prometheus metrics (docs/reference/serving-api.md). */
export class ServiceMetrics {
  readonly #clock: Pick<Clock, 'now'>
  readonly #registry = new Registry()
  readonly #requests: Counter<'status'>
  readonly #prompt: Counter
  readonly #generated: Counter<'by'>
  readonly #escalations: Counter<'reason' | 'outcome'>
  readonly #confidence: Histogram
  readonly #first: Summary
  readonly #between: Summary
  readonly #cost: CostMeter | undefined

  constructor(clock: Pick<Clock, 'now'>, queue: Pick<FairQueue, 'busy' | 'waiting'>, cost?: CostMeter) {
    this.#cost = cost
    this.#clock = clock
    const registers = [this.#registry]
    const named = (name: string, help: string) => ({ name: `murmur_serve_${name}`, help, registers })
    this.#requests = new Counter({
      ...named('requests_total', 'Requests by response status; 499 if the client disconnected'),
      labelNames: ['status'],
    })
    this.#prompt = new Counter(named('prompt_tokens_total', 'Prompt tokens of served requests'))
    this.#generated = new Counter({
      ...named('generated_tokens_total', 'Tokens generated, by the local model or a larger one'),
      labelNames: ['by'],
    })
    this.#escalations = new Counter({
      ...named('escalations_total', 'Escalated requests, by reason and outcome'),
      labelNames: ['reason', 'outcome'],
    })
    this.#confidence = new Histogram({
      ...named('confidence', 'Lowest estimated probability in a response that a larger model picks the same token'),
      buckets: CONFIDENCE,
    })
    this.#first = new Summary({ ...named('first_token_seconds', 'Time to first token'), ...RECENT })
    this.#between = new Summary({ ...named('between_tokens_seconds', 'Inter-token latency'), ...RECENT })
    const gauge = (name: string, help: string, value: () => number) => {
      const metric: Gauge = new Gauge({ ...named(name, help), collect: () => metric.set(value()) })
    }
    gauge('answering', 'Requests being served', () => queue.busy)
    gauge('waiting', 'Requests in the queue', () => queue.waiting)
  }

  get contentType(): string {
    return this.#registry.contentType
  }

  async text(): Promise<string> {
    const cost = costMetrics('murmur_serve', this.#cost ? [{ cost: costOf(this.#cost.totals) }] : [])
    return await Registry.merge([this.#registry, cost]).metrics()
  }

  /** Counts the bytes of a response that has not begun yet. */
  countBytes(response: ServerResponse): void {
    const { socket } = response.req
    const before = socket.bytesWritten
    response.once('close', () => this.#cost?.count({ bytes: socket.bytesWritten - before }))
  }

  answered(status: number): void {
    this.#requests.inc({ status })
  }

  /**
   * Returns the meter for one request's answers.
   * @param since when the request came
   */
  follow(since: number, promptTokens: number): AnswerMeter {
    this.#prompt.inc(promptTokens)
    let last = since
    let time = this.#first
    return {
      token: ({ by }) => {
        const now = this.#clock.now()
        time.observe((now - last) / 1000)
        this.#generated.inc({ by: by ? 'larger' : 'local' })
        if (!by) this.#cost?.count({ tokens: 1 })
        last = now
        time = this.#between
      },
      end: origin => {
        const { confidence, reason } = origin
        if (confidence !== undefined) this.#confidence.observe(confidence)
        if (reason) this.#escalations.inc({ reason, outcome: outcomeOf(origin) })
      },
    }
  }
}

function outcomeOf({ confirmed, escalated, unavailable }: Origin): string {
  if (unavailable !== undefined) return escalated ? 'interrupted' : 'unavailable'
  if (confirmed !== undefined) return confirmed ? 'confirmed' : 'corrected'
  return 'answered'
}
