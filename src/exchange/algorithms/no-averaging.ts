import { configurable } from '../../core/settings/configurable.ts'
import { settings } from '../../core/settings/setting.ts'
import { type Averager, type AveragerFactory, countOutcome, zeroCounters } from '../averager.ts'

/** The null algorithm: the baseline that any averaging has to beat at equal tokens. */
export const noAveraging = configurable(
  settings({ description: 'Every peer trains alone.' }, {}),
  (): AveragerFactory => components => new NoAveraging(components.shards.map(shard => shard.name)),
)

class NoAveraging implements Averager {
  readonly hosts: readonly string[]
  readonly counters = zeroCounters()

  constructor(hosts: readonly string[]) {
    this.hosts = hosts
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {}

  onStep(): void {}

  async exchange(): Promise<'no-partner'> {
    countOutcome(this.counters, 'no-partner')
    return 'no-partner'
  }
}
