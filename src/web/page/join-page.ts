import { byId } from '../../browser/element.ts'
import { themeSwitch } from '../../browser/theme.ts'
import type { PageInvitation } from '../api/invitation.ts'
import type { Backend, JoinSettings, PageMessage, PeerMessage, PeerState } from '../api/page-protocol.ts'
import { Attendance } from './attendance.ts'
import { Birds } from './birds.ts'
import { watchCircumstances } from './circumstances.ts'
import { fetchCodeBytes } from './code-size.ts'
import { type Action, controls } from './controls.ts'
import type { FileIssue } from './file-dialog.ts'
import { showHeadline } from './headline.ts'
import { admissionIn, fetchInvitation, invitationText } from './invitation.ts'
import { showOffer } from './offer.ts'
import { ownFiles } from './own-files.ts'
import type { PageState } from './page-state.ts'
import { startPeerWorker } from './peer-worker.ts'
import { fileIssues, isOfDevice, noInvitation, type Problem, problemOf, serverProblem } from './problem.ts'
import { problemLine } from './problem-line.ts'
import { resultView } from './result.ts'
import { Sampler } from './sampler.ts'
import { ScreenLock } from './screen-lock.ts'
import { asked, type Failure, newSession, type Session, told } from './session.ts'
import { settingsForm } from './settings.ts'
import { storedTally, storeTally } from './stored-tally.ts'
import { showWork } from './work.ts'

/** How long to wait before trying again after a failure that may pass. */
const RETRY_MS = 20_000

/** Creates the page that leads from a link to a device that trains with the swarm. */
export function joinPage(): { start(): void } {
  let session: Session = newSession
  let invitation: PageInvitation | undefined
  let admission = admissionIn(location.hash)
  let problem: Problem | undefined
  let retry: ReturnType<typeof setTimeout> | undefined
  const codeBytes = new Map<Backend, number | undefined>()

  const peer = startPeerWorker(hear)
  const attendance = new Attendance(tell, joinSettings)
  const sampler = new Sampler(tell)
  const birds = new Birds(byId('birds', SVGSVGElement))
  const screenLock = new ScreenLock()
  const settings = settingsForm(onChoice)
  const files = ownFiles(onChoice, () => act('start'))
  const result = resultView(prompt => sampler.write(prompt))
  const buttons = controls(act)
  const line = problemLine((way, pasted) => {
    if (way === 'reload') return location.reload()
    if (way === 'give-invitation') admission = admissionIn(pasted)
    void look()
  })

  function joinSettings(): JoinSettings {
    const { run, tally: earlier } = session
    const own = { files: files.files, sharesScores: files.sharesScores, ...files.answers }
    return { ...settings.read(), microBatches: run?.microBatches ?? 1, ...own, earlier }
  }

  function onChoice(): void {
    attendance.rejoin()
    void measureCode()
    show()
  }

  async function measureCode(): Promise<void> {
    const { backend } = settings.read()
    if (!session.run || codeBytes.get(backend) !== undefined) return
    codeBytes.set(backend, await fetchCodeBytes(backend))
    show()
  }

  function tell(message: PageMessage): void {
    session = asked(session, message)
    peer.tell(message)
  }

  function hear(message: PeerMessage): void {
    // The person has agreed to help one run, and not whichever comes next at this address.
    if (message.type === 'run' && session.run && session.run.id !== message.run.id) {
      attendance.want(false)
      files.forgetAnswers()
    }
    session = told(session, message, Date.now())
    if (message.type === 'failed') onFailure(message.error)
    if (message.type === 'run') {
      session = { ...session, tally: storedTally(message.run) }
      void measureCode()
    }
    if (message.type === 'progress' && session.run) storeTally(session.run, message.progress.tally)
    if (message.type === 'progress' && message.progress.skipped) files.report(message.progress.skipped.join('. '))
    if (message.type === 'state') follow(message.state)
    show()
  }

  function onFailure(failure: Failure): void {
    const issues = files.files.length > 0 ? fileIssues(failure) : []
    if (isOfDevice(failure) && settings.giveUpGpu()) void look()
    else if (issues.length > 0) stopFor(issues)
    else fail(problemOf(failure))
  }

  /** Trying again would not help: the person has to answer, or to choose other files. */
  function stopFor(issues: readonly FileIssue[]): void {
    files.ask(issues)
    void look()
    attendance.want(false)
  }

  function follow(state: PeerState): void {
    if (state === 'finished') {
      attendance.end() // otherwise the peer would be told to pause
      attendance.want(false)
      sampler.write('')
    }
    if (state !== 'ready') return
    problem = undefined
    attendance.arrive()
  }

  function show(): void {
    const { wanted, hindrance } = attendance
    const { state, run, progress } = session
    const hasOwnFiles = files.files.length > 0
    const page: PageState = {
      session,
      inviter: invitation?.name,
      wanted,
      hindrance,
      hasText: hasOwnFiles || (run?.text !== false && !files.areAwaited),
      hasOwnFiles,
      sharesScores: files.sharesScores,
      codeBytes: codeBytes.get(settings.read().backend),
      problem,
    }
    showHeadline(page)
    birds.show(progress?.peers ?? 7, state === 'training')
    showOffer(page)
    showWork(page)
    result.show(page)
    files.show(run?.text !== false)
    byId('preferences', HTMLElement).hidden = run === undefined || run.obstacle !== undefined || state === 'finished'
    line.show(problem)
    buttons.show(page)
    sampler.want(state === 'training')
    screenLock.want(state === 'training')
  }

  /** Asks the server whose swarm it is, and the swarm what there is to do. */
  async function look(): Promise<void> {
    clearTimeout(retry)
    attendance.end()
    session = { ...session, state: 'looking' }
    show()
    try {
      invitation = await fetchInvitation()
    } catch (error) {
      return fail(serverProblem(error))
    }
    const admits = admission ?? invitation.admission
    if (admits === undefined) return fail(noInvitation)
    tell({ type: 'look', invitation: invitationText(location, invitation.peer, admits) })
    show()
  }

  function fail(reason: Problem): void {
    attendance.end()
    session = { ...session, state: 'failed' }
    problem = reason
    clearTimeout(retry)
    if (reason.way === 'again') retry = setTimeout(look, RETRY_MS)
    show()
  }

  function act(action: Action): void {
    if (action === 'look') void look()
    else if (action === 'choose-files') files.choose()
    else if (action === 'accept') attendance.accept(attendance.hindrance!)
    else if (action === 'leave') attendance.leave()
    else attendance.want(action === 'start')
    show()
  }

  return {
    start() {
      themeSwitch(byId('theme', HTMLSelectElement), () => {})
      watchCircumstances(hindrances => {
        attendance.face(hindrances)
        show()
      })
      void look()
    },
  }
}
