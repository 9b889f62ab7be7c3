import { commandName } from '../../core/command-name.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { dataUnit } from '../../core/events/data-unit.ts'
import { isExpert } from '../../core/model/shard-layout.ts'
import { refuseExposure } from '../../peer/connection/boundary.ts'
import type { LaunchInit } from '../../peer/launch.ts'
import type { Listening } from '../../peer/starting/setup/run-role.ts'
import { refuseFilesIfPrivate } from '../../run/checkpoint/privacy-file.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { readRedaction } from '../../run/own-data/data-record.ts'
import { replacedText } from '../../run/own-data/note-details.ts'
import { costOf } from '../../run/records/cost-totals.ts'
import { wholeReport } from '../../run/records/report-files.ts'
import { resultLines } from '../../run/records/result-text.ts'
import { lengthFor, servesOthers } from '../../run/records/run-length.ts'
import {
  type PeerSummary,
  summarize,
  timesAveraged,
  tokensPerSecond,
  trainingShare,
  waitingShares,
} from '../../run/records/summary.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { predictsTokens, trainsTogether } from '../../run/specification/sites.ts'
import { notComparedText } from '../../tasks/facts/report-text.ts'
import { costText, formatCount, formatLoss, formatValidation } from '../../tasks/format.ts'
import type { ComputeOptions } from '../../tasks/options.ts'
import { hasSecretAccess } from '../../tasks/secrets.ts'
import { stalenessText } from '../../tasks/staleness-text.ts'
import type { PeerOptions } from '../options/peer-options.ts'
import type { DashboardOption, ServeOption, SharedTextOption } from '../options/server-options.ts'
import { noteReach } from '../results/reach-note.ts'
import { reportText } from '../results/report-tables.ts'
import {
  averagingText,
  continuationText,
  epochsText,
  exposureText,
  resumeText,
  shareText,
  successorText,
} from '../results/start-notes.ts'
import { averagedText, bestText, isPartlyAveraged, TimeSpent } from '../results/summary-texts.ts'
import type { CommandContext } from '../terminal/context.ts'
import { type PeerView, silentView } from '../terminal/peer-view.ts'
import { privacyText } from '../terminal/render-peer.ts'
import { finalMeanText } from '../terminal/render-plain.ts'
import { checkAfterTraining } from './final-check.ts'
import type { OwnPage } from './open-page.ts'
import type { newestModel } from './page-contents.ts'
import { PeerHealth } from './peer-health.ts'
import { openDashboard, serveTrained, serveWeb } from './side-servers.ts'

type PeerHooks = Required<Pick<LaunchInit, 'sinks' | 'onListening' | 'onReady'>> &
  Pick<LaunchInit, 'onStatus' | 'metrics'>

/**
 * Runs a peer and prints its run, an invitation, its progress and a summary. With --json, stdout gets one object per
 * line: `needs` for a joiner, `listening`, then every recorded event, then `summary`.
 */
export async function showPeer(
  context: CommandContext,
  launch: (hooks: PeerHooks, webSockets?: OwnPage['gate']) => Promise<void>,
  options?: PeerOptions & DashboardOption & ServeOption & SharedTextOption & { isJoiner?: boolean },
  compute: ComputeOptions | undefined = options,
): Promise<void> {
  const { output, interrupt, signal } = context
  interrupt.describeStop('finishing the current exchange, then writing a checkpoint')
  let view: PeerView = silentView
  let summary: PeerSummary | undefined
  let where: Listening | undefined
  let backend: string | undefined
  let incomplete: MurmurError | undefined
  const time = new TimeSpent()
  const health = new PeerHealth(context.clock)
  context.probes?.add(health)
  await using resources = new AsyncDisposableStack()
  const dashboard = options && (await openDashboard(context, options, { name: 'this peer' }, resources))
  const page = options && (await serveWeb(context, options, resources))
  try {
    const hooks: PeerHooks = {
      metrics: dashboard?.mesh,
      onStatus: (peer, status) => dashboard?.source.receive(peer, status),
      sinks: [
        health,
        time,
        {
          write(event) {
            summary = summarize(summary, event)
            view.write(event)
            dashboard?.source.write(event)
            output.event(event)
          },
        },
      ],
      async onListening(listening) {
        refuseExposure(listening.specification, { '--web': page, '--share': options?.share })
        if (options?.shareText) await requireUnredacted(listening)
        if (options?.shareText) await refuseFilesIfPrivate(runPaths(listening.directory), options.privacy)
        where = listening
        const { specification, ...named } = listening
        dashboard?.source.describe(listening)
        if (output.json)
          output.result(
            { type: 'listening', ...named, steps: specification.steps, tokens: specification.tokens },
            () => '',
          )
        output.line(
          `Run ${listening.run} (${specification.name}), peer ${listening.name}, directory ${listening.directory}`,
        )
        const [invitation] = listening.invitations
        if (options) output.line(averagingText(specification))
        if (options && specification.stages) output.line(stalenessText(specification))
        if (listening.continues)
          output.line(continuationText(listening.continues, invitation !== undefined && !listening.standing))
        if (listening.continuedBy) output.line(successorText(listening.continuedBy))
        if (invitation) output.line(invitationText(listening, invitation, options?.isJoiner))
        if (listening.standing) output.line(enrolmentText(listening))
        if (!options?.isJoiner) noteReach(output, invitation)
        const joinUrl = page && (await admitPages(context, page, listening, resources, options))
        if (dashboard) dashboard.source.joinUrl = joinUrl
        view = await output.peerProgress({ shape: 'peer', specification })
      },
      async onReady(start) {
        backend = start.trainer.description.backend
        if (!where) return
        const { specification, continues } = where
        const chat = options && (await serveTrained(context, options, { specification, ...start }, resources))
        if (dashboard) dashboard.source.chat = chat
        if (page) page.offer(await modelForPages(context, { specification, ...start }, resources))
        const exposure = exposureText(start, specification)
        if (exposure) output.line(exposure)
        if (output.json) return
        const { resumedStep } = start
        const length = lengthFor({ shards: start.trainer.layout.shards.map(({ name }) => name) }, specification)
        if (resumedStep !== undefined && !continues) output.line(resumeText(resumedStep, length))
        const replaced = await replacedText(where.directory, start.trainer.description.details)
        for (const note of [replaced, shareText(start, specification), epochsText(start, specification)])
          if (note) output.line(note)
      },
    }
    await launch(hooks, page?.gate)
  } catch (error) {
    // A run that has lost a site still has a model, so its summary and checks come first.
    if (isErrorCode(error, 'SITE_MISSING')) incomplete = error
    // An interrupt during startup is no failure.
    else if (!signal.aborted || error !== signal.reason) throw error
  } finally {
    view.stop()
  }
  if (summary && where)
    output.result(
      { type: 'summary', ...outcome(summary) },
      await outcomeText(summary, where, { time, trains: options?.train }),
    )
  // Whether a PyTorch script resumes depends on its loop, and the client says so itself.
  const resumes = where?.specification.model.kind !== 'external' && summary?.checkpoint && !summary.result
  if (signal.aborted && resumes) output.line('To resume, run the same command again')
  if (options?.failOnInterrupt) signal.throwIfAborted()
  await resources.disposeAsync()
  if (summary?.checkpoint && where) await checkAfterTraining(context, where, { ...compute, backend })
  // Spending the whole privacy budget is an error only in later rounds and extensions. In the first run, it is what the user planned.
  if (summary?.warnings.reasons['privacy-spent'] && where?.specification.parent) {
    const message = `This site's privacy budget ran out after ${stepsDone(summary)} steps of this run. A larger epsilon allows more; \`rounds\` in --privacy spreads it`
    throw new MurmurError({ code: 'PRIVACY_SPENT', message })
  }
  if (incomplete) throw incomplete
}

async function requireUnredacted({ directory }: Listening): Promise<void> {
  if (!(await readRedaction(directory))?.replace) return
  const message =
    '`--share-text` gives browsers your files as they are, with what `--redact` hides: leave it out, or pass `--no-redact`'
  throw new MurmurError({ code: 'USAGE', message })
}

/** Says how others can join. A joiner's user has an invitation already, so it is only told where its own one is. */
function invitationText({ specification, directory }: Listening, invitation: string, isJoiner = false): string {
  if (isJoiner || hasSecretAccess()) return `The invitation is in ${runPaths(directory).invitations}`
  // The command shows a placeholder for the rule's file, because at a joiner its name is text from another peer.
  const hasRule = specification.averaging.algorithm === 'module'
  const { secure } = runFeatures(specification)
  const keywords = [
    secure ? ', secure=True' : '',
    hasRule ? ', rule=rule_file' : '',
    trainsTogether(specification) && specification.time === undefined ? ', total_steps=total_steps' : '',
    specification.sites?.weights === 'examples' ? ', examples=examples' : '',
  ].join('')
  const line =
    specification.model.kind === 'external'
      ? `murmur_mesh.join(model, optimizer, '${invitation}'${keywords})`
      : `${commandName()} join '${invitation}'${secure ? ' --secure' : ''}${hasRule ? ' --rule RULE_FILE' : ''}`
  return `To join from another machine:\n  ${line}`
}

function enrolmentText({ specification, directory, standing }: Listening): string {
  const said = `Announced round ${specification.round ?? 1}. To enrol a site for all rounds:`
  if (hasSecretAccess()) return `${said} ${commandName()} invite ${directory} --stay`
  const script = specification.model.kind === 'external' ? " --run 'python train.py'" : ''
  return `${said}\n  ${commandName()} join '${standing}' --stay${runFeatures(specification).secure ? ' --secure' : ''}${script}`
}

/**
 * Lets browsers join with this peer's own invitation.
 * @returns the page's link, or undefined if the invitation is for this peer alone
 */
async function admitPages(
  context: CommandContext,
  page: OwnPage,
  { peer, name, specification, directory, invitations: [invitation] }: Listening,
  resources: AsyncDisposableStack,
  { data, shareText }: Pick<PeerOptions, 'data'> & SharedTextOption = {},
): Promise<string | undefined> {
  if (invitation === undefined) {
    context.output.warn("browsers cannot join: this peer's invitation is for it alone")
    return undefined
  }
  const { runText } = await import('./page-contents.ts')
  const { followInvitation } = await import('./page-contents.ts')
  const holds = await followInvitation(context, invitation, directory, resources)
  const admission = invitation.slice(invitation.indexOf('#') + 1)
  const text = await runText(specification, { own: data, isShared: shareText })
  return page.admit({ invitation: { peer, name, admission }, text, holds })
}

/** Returns the steps made. A resumed peer that had already finished makes none, so its checkpoint has the count. */
function stepsDone({ step, checkpoint }: PeerSummary): number {
  return Math.max(step, checkpoint?.step ?? 0)
}

function outcome(summary: PeerSummary) {
  const { shards, tokens, lastStep, validation, exchanges, answered, bytesSent, checkpoint, warnings } = summary
  return {
    shards,
    step: stepsDone(summary),
    tokens,
    loss: lastStep?.loss ?? null,
    validationLoss: validation ? { start: validation.first.loss, end: validation.last.loss } : null,
    metrics: validation?.last.metrics ?? null,
    privacy: lastStep?.privacy ?? null,
    exchanges,
    answered,
    timesAveraged: timesAveraged(summary) ?? null,
    bytesSent,
    tokensPerSecond: tokensPerSecond(summary) ?? null,
    trainingShare: trainingShare(summary) ?? null,
    waitingShares: waitingShares(summary) ?? null,
    cost: summary.cost && costOf(summary.cost),
    checkpoint: checkpoint?.path ?? null,
    warnings: warnings.reasons,
    result: summary.result ?? null,
    best: summary.best ?? null,
    report: summary.report
      ? {
          model: summary.report.model,
          bestModel: summary.report.bestModel,
          stoppedAt: summary.report.stoppedAt,
          stoppedBy: summary.report.stoppedBy,
          sites: summary.report.sites,
          shards: summary.report.shards,
          omitted: summary.report.omitted,
        }
      : null,
  }
}

/** Returns the summary for a terminal. It leaves the figures on traffic, time and cost to `murmur report`. */
async function outcomeText(
  summary: PeerSummary,
  { specification, directory, peer }: Listening,
  { time, trains = true }: { time: TimeSpent; trains?: boolean },
): Promise<() => string> {
  const report = summary.report && (await wholeReport(summary.report, directory))
  const before = report?.sites.find(({ id }) => id === peer)?.before?.loss ?? undefined
  return () => {
    const { shards, validation, checkpoint, finalMean } = summary
    const cost = summary.lastStep && summary.cost && costOf(summary.cost)
    const times = timesAveraged(summary)
    return [
      trains ? lengthText(summary, specification) : 'This member kept the model and did not train',
      shards.some(isExpert) && `hosted ${shards.filter(isExpert).join(', ')}`,
      validation &&
        `validation ${formatValidation(Number.isFinite(validation.last.loss) && `loss ${validationText(validation, before)}`, validation.last.metrics, predictsTokens(specification))}`,
      summary.lastStep?.privacy && privacyText(summary.lastStep.privacy),
      finalMean && finalMeanText(finalMean),
      isPartlyAveraged(times) && averagedText(times),
      time.duration,
      cost?.energy && costText(cost, dataUnit(specification)),
      ...(summary.result ? resultLines(summary.result) : []),
      checkpoint && `checkpoint ${checkpoint.path}`,
      bestText(summary, specification, directory),
      report?.sites.some(({ after }) => after) && `\n${reportText(report, peer)}`,
      trains && summary.report && notComparedText(report ?? summary.report, specification, { directory, self: peer }),
    ]
      .filter(Boolean)
      .join('\n')
  }
}

/**
 * Formats the change of the validation loss, or only the last loss if there is no true starting value. An interrupted
 * run may have been measured only once, and the first loss after resuming or joining late is not the run's starting
 * loss.
 * @param before the starting loss that the report shows
 */
function validationText({ first, last }: NonNullable<PeerSummary['validation']>, before = first.loss): string {
  return first === last || (first.step > 0 && first.loss !== before)
    ? `${formatLoss(last.loss)} at step ${last.step}`
    : `${formatLoss(first.loss)} -> ${formatLoss(last.loss)}`
}

/**
 * Says how much was trained, such as "800 of 800 steps, 410k tokens" or "1588 steps, 702k tokens; the swarm trained on
 * 1.51M of 1.50M".
 */
function lengthText(summary: PeerSummary, specification: RunSpecification): string {
  const { steps, tokens } = lengthFor(summary, specification)
  const made = stepsDone(summary)
  const own = `${formatCount(summary.tokens)} ${dataUnit(specification)}s`
  if (servesOthers(summary)) return `${made} steps on the text of other peers`
  if (steps !== undefined) {
    const note =
      summary.lastStep || made < steps
        ? ''
        : ` (already finished; more --steps continue the run, and new data or --round ${(specification.round ?? 1) + 1} begins the next round)`
    return `${made} of ${steps} steps, ${own}${note}`
  }
  const { swarmTokens } = summary.lastStep ?? {}
  const swarm =
    swarmTokens === undefined ? '' : `; the swarm trained on ${formatCount(swarmTokens)} of ${formatCount(tokens!)}`
  return `${made} steps, ${own}${swarm}`
}

async function modelForPages(...init: Parameters<typeof newestModel>): Promise<ReturnType<typeof newestModel>> {
  const { newestModel } = await import('./page-contents.ts')
  return newestModel(...init)
}
