import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import { CostMeter } from '../../peer/training/cost/cost-meter.ts'
import { ReplaceableModel } from '../../serve/replaceable-model.ts'
import { servedModel } from '../../serve/served-model.ts'
import { openWriter } from '../../tasks/models/open-writer.ts'
import { followRounds } from '../../tasks/rounds/follow-rounds.ts'
import type { CommandContext } from '../terminal/context.ts'
import { openService, reportCost } from './open-service.ts'
import { requireNeededOptions, type ServeOptions } from './serve-model.ts'

/**
 * Runs `serve --follow`: serves a run directory's model, and switches to that of each new round without downtime, until
 * the signal fires.
 */
export async function serveFollowing(context: CommandContext, root: string, options: ServeOptions): Promise<void> {
  const { output, interrupt } = context
  requireNeededOptions(options)
  interrupt.describeStop('finishing answers')
  const { parallel, queue, maxTokens, host, port, cors, alias } = options
  await using resources = new AsyncDisposableStack()
  const cost = new CostMeter(context.clock, options)
  resources.use(reportCost(context, cost, undefined))
  const replaceable = resources.use(new ReplaceableModel())
  let isListening = false
  await followRounds(context, root, options, async ({ delivered, round, model: hash }) => {
    await using opening = new AsyncDisposableStack()
    const room = { context: options.context, sequences: parallel }
    const { opened, generator } = await openWriter(context, delivered, options, room, opening)
    await replaceable.replace({ ...servedModel(opened, generator), alias, version: { round, hash } }, opening.move())
    collectGarbage()
    if (isListening) return
    const init = { host, port, cors, places: parallel, waiting: queue, longest: maxTokens, cost }
    const { guests: _, ...service } = await openService(context, replaceable.models, init, resources)
    isListening = true
    output.result({ type: 'serving', ...service }, () => service.url)
    if (service.remoteUrl) output.line(`From other machines: ${service.remoteUrl}`)
    output.line('Press Ctrl-C to stop')
  })
}
