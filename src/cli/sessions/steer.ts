import { join } from 'node:path'
import { PEER_ID } from '../../core/mesh/peer-name.ts'
import { endEnrolment, leaveRun, orderEnd, type Told } from '../../peer/orders/give-order.ts'
import { orderReset } from '../../peer/orders/order-reset.ts'
import { orderRollback } from '../../peer/orders/order-rollback.ts'
import { readEnrolment } from '../../peer/rounds/enrolment.ts'
import { parseInvitation } from '../../run/access/invitation.ts'
import { readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { continuedDirectory } from '../../tasks/latest-directory.ts'
import { revoke } from '../../tasks/rounds/revoke.ts'
import type { CommandContext } from '../terminal/context.ts'

type Place = { directory: string }

/** Runs `murmur stop`: signs the organizer's order to end the run, and says who has heard it. */
export async function stopRun(context: CommandContext, _: object, path: string): Promise<void> {
  const { output, signal } = context
  const directory = await continuedDirectory(context, path)
  const told = await orderEnd(directory, signal)
  const round = (await readRunSpecification(runPaths(directory)))?.round ?? 1
  output.result({ stopped: true, told }, () => 'Ordered the run to end, with one model and its report')
  output.line(toldText(told))
  output.line(`To train longer, repeat the start command with --round ${round + 1} once it has ended.`)
}

/** Runs `murmur rollback`: orders all sites back to the checkpoint `to`, or to the best model. */
export async function rollBack(context: CommandContext, { to }: { to?: string }, path: string): Promise<void> {
  const { output, signal } = context
  const directory = await continuedDirectory(context, path)
  const order = await orderRollback(directory, to, signal)
  output.result(order, () => `Ordered all sites back to the model of step ${order.step}, from ${order.path}`)
  output.line(
    order.told === null
      ? "This directory's peer goes back now, and the others fetch the model from it."
      : "Start this directory's peer again: the others fetch the model from it.",
  )
  output.line(`To undo this, repeat the command with --to ${join(directory, 'own-model')}`)
}

/** Runs `murmur reset`: orders a lost stage, slice or expert to be trained from the beginning. */
export async function resetShard(context: CommandContext, { directory }: Place, shard: string): Promise<void> {
  const { output, signal } = context
  const told = await orderReset(await continuedDirectory(context, directory), shard, signal)
  output.result(
    { reset: shard, told },
    () => `The next host of ${shard} begins anew, unless the last one returns or a member has a recent copy`,
  )
  output.line(toldText(told))
  output.line(`If no peer is waiting to take it, start one with --host ${shard}.`)
}

/** Runs `murmur leave`: withdraws this site from its run for good, and an enrolled site from all later rounds. */
export async function leave(
  { output, signal }: CommandContext,
  { invitation }: { invitation?: string },
  directory: string,
): Promise<void> {
  const paths = runPaths(directory)
  const enrolment = await readEnrolment(paths)
  if (enrolment) {
    const told = await endEnrolment(paths, enrolment, signal)
    output.result({ left: true, told }, () => 'This site leaves all rounds for good')
    return output.line(
      told === null
        ? '`murmur join --stay` tells the others, and exits once the organizer has heard it.'
        : toldText(told),
    )
  }
  const told = await leaveRun(directory, invitation === undefined ? undefined : parseInvitation(invitation), signal)
  output.result({ left: true, told }, () => 'This site leaves the run for good')
  output.line(toldText(told))
}

function toldText(told: Told): string {
  if (told === null) return "This directory's peer tells the others within a second."
  if (told === 0) return 'No member answered: repeat this command when one is running.'
  return `Told ${told === 1 ? '1 member, which passes' : `${told} members, which pass`} it on.`
}

/** Runs `murmur remove` and `murmur invite --revoke`. */
export async function removeSite(context: CommandContext, { directory }: Place, text: string): Promise<void> {
  const { name, ...result } = await revoke(await continuedDirectory(context, directory), text, context.signal)
  const { revoked, told, invitation, standing } = result
  const lines = [name ? `Removed ${name} (${revoked})` : `Revoked ${revoked}`, toldText(told)]
  if (PEER_ID.test(revoked))
    lines.push(
      'Earlier invitations now admit only the present members. Those made with --for stay valid.',
      `Newcomers, and commands such as \`murmur status\`, need ${invitation ? `this one:\n  '${invitation}'` : 'a new one from `murmur invite`.'}`,
      ...(standing ? [`To enrol for all rounds, with \`murmur join --stay\`:\n  '${standing}'`] : []),
    )
  context.output.result(result, () => lines.join('\n'))
}
