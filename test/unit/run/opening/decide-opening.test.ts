import test from 'ava'
import type { MurmurError } from '../../../../src/core/errors.ts'
import { hasFinished } from '../../../../src/run/checkpoint/stored-rounds.ts'
import { decideOpening } from '../../../../src/run/opening/decide-opening.ts'
import type { DirectoryContents, HeldRun, StartRequest } from '../../../../src/run/opening/read-directory.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { runId } from '../../../../src/run/specification/run-id.ts'
import { startsOver } from '../../../../src/run/specification/starts-over.ts'
import { withoutChoices } from '../../../../src/run/specification/unset-keys.ts'

const settings = (yaml = 'steps: 100') => withoutChoices(parseSpecification(`name: a\n${yaml}`))
const files = (content: string, path = '/data/a.txt') => ({ data: [path], fingerprint: { content, stamp: content } })
const MODEL = 'f'.repeat(64)

/** A directory whose run of 100 steps has come this far. No such path exists. */
function holding(steps: number, more: Partial<HeldRun> = {}): DirectoryContents {
  const specification = settings()
  const run = runId(specification)
  const checkpoint = steps > 0 ? 'runs/a/checkpoints/newest' : undefined
  const last: HeldRun = {
    round: 1,
    directory: 'runs/a',
    run,
    specification,
    checkpoint,
    delivered: checkpoint,
    model: steps === 100 ? MODEL : undefined,
    record: { run, ...files('first') },
    sharedWith: steps > 0 ? 'invited' : undefined,
    ...more,
  }
  return {
    path: 'runs/a',
    next: 'runs/a-2',
    runs: [last],
    history: { rounds: [last], current: hasFinished(last) ? last : undefined },
    progress: checkpoint ? { steps, tokens: 10 * steps, isFinished: steps === 100 } : undefined,
  }
}

const empty: DirectoryContents = { ...holding(0), runs: [], history: { rounds: [], current: undefined } }
const foreign = { foreignWeights: { path: 'other.gguf', beganSeries: false, beganOtherwise: true } }
const otherFiles = { ...files('other', '/data/b.txt'), hasOtherPaths: true }
const round = (number: number) => ({ asked: { ...settings(), round: number } })
const longer = { asked: settings('steps: 200') }

const slower = { asked: settings('steps: 100\noptimizer: {learningRate: 0.001}') }
const doubtful = (steps: number): DirectoryContents => ({ ...holding(steps), doubtful: ['runs/a'] })
const rehearsed = (steps: number) => holding(steps, { sharedWith: 'nobody', wasAlone: true })
const RATE_QUESTION = /^ANSWER_NEEDED: .* to 0.001.*add --start-over; if not, add --no-start-over$/
const ANEW = 'round (round 2) in runs/a, anew'

const AGAIN = { startOver: true, startOverMark: 'the same' }
const MARKED = { run: runId(settings()), ...files('first'), startOverMark: AGAIN.startOverMark }

/** A directory whose round 2 has started over. */
function startedOver(steps: number): DirectoryContents {
  const specification = { ...settings(), parent: runId(settings()), round: 2, origin: { descent: [] } }
  return holding(steps, { round: 2, specification, record: MARKED })
}

function withoutCurrent(contents: DirectoryContents, undone = 0): DirectoryContents {
  return { ...contents, history: { ...contents.history, current: undefined, undone } }
}

const tried = withoutCurrent(holding(100, { specification: { ...settings(), origin: { trial: true } } }))

const TABLE: [situation: string, DirectoryContents, Partial<StartRequest>, outcome: string | RegExp][] = [
  ['an empty directory', empty, {}, 'new (round 1) in runs/a'],
  ['a run that never trained, and other settings', holding(0), longer, 'new (round 1) in runs/a'],
  ['the same request, halfway', holding(50), {}, 'resume (round 1) in runs/a'],
  ['the same request, finished', holding(100), {}, 'resume (round 1) in runs/a'],
  ['edited data, halfway', holding(50), files('edited'), 'resume (round 1) in runs/a'],
  ['--round next, halfway', holding(50), { nextRound: true }, 'resume (round 1) in runs/a'],
  ['more steps', holding(100), longer, 'extend (round 1) in runs/a-2'],
  ['edited data, finished', holding(100), files('edited'), 'round (round 2) in runs/a'],
  ['further files', holding(100), otherFiles, 'round (round 2) in runs/a'],
  ['--round 2, halfway', holding(50), round(2), 'round (round 2) in runs/a'],
  ['--round next, finished', holding(100), { nextRound: true }, 'round (round 2) in runs/a'],
  [
    '--round next, after another organizer has announced round 4',
    holding(100),
    { nextRound: true, announced: { round: 4, run: 'other', isFinished: true, removed: [] } },
    'round (round 5) in runs/a',
  ],
  [
    'unrelated files',
    { ...holding(100), unrelatedFiles: ['/data/a.txt'] },
    otherFiles,
    /^ANSWER_NEEDED: .*a model of other data.*--round 2/,
  ],
  ['after a rehearsal, afresh', rehearsed(50), { startOver: true }, ANEW],
  ['after a rehearsal, from its model', rehearsed(100), longer, 'round (round 2) in runs/a'],
  ['after half a rehearsal, from its model', rehearsed(50), {}, 'round (round 2) in runs/a'],
  [
    'after a rehearsal on public text',
    holding(50, { sharedWith: 'anyone', wasAlone: true }),
    {},
    'round (round 2) in runs/a',
  ],
  ['the round of a rehearsal', rehearsed(50), round(1), /^RUN_MISMATCH: .*50 of its steps alone: pass --round 2/],
  ['another rate, halfway', doubtful(50), slower, RATE_QUESTION],
  ['another rate, finished', doubtful(100), slower, RATE_QUESTION],
  ['another rate in the next round', doubtful(100), { ...slower, nextRound: true }, RATE_QUESTION],
  ['another rate after a clear gain', holding(100), { ...slower, nextRound: true }, 'round (round 2) in runs/a'],
  ['another rate, going on halfway', doubtful(50), { ...slower, startOver: false }, 'extend (round 1) in runs/a-2'],
  ['another rate, going on at the end', doubtful(100), { ...slower, startOver: false }, 'round (round 2) in runs/a'],
  ['another rate, starting over', doubtful(100), { ...slower, startOver: true }, ANEW],
  ['starting over with another seed', holding(50), { asked: settings('steps: 100\nseed: 1'), startOver: true }, ANEW],
  ['starting over in an empty directory', empty, { startOver: true }, 'new (round 1) in runs/a'],
  ['starting over with the same settings, halfway', holding(50), AGAIN, ANEW],
  ['starting over with the same settings, finished', holding(100), AGAIN, ANEW],
  ['starting over, repeated', startedOver(50), AGAIN, 'resume (round 2) in runs/a, anew'],
  ['starting over, repeated in a first round', holding(50, { record: MARKED }), AGAIN, 'resume (round 1) in runs/a'],
  ['starting over, repeated at the end', startedOver(100), AGAIN, 'round (round 3) in runs/a, anew'],
  [
    'starting over, repeated on other files',
    startedOver(50),
    { ...AGAIN, startOverMark: 'another' },
    'round (round 3) in runs/a, anew',
  ],
  ['starting over after `invite` has', startedOver(0), { startOver: true }, 'resume (round 2) in runs/a, anew'],
  ['starting over, repeated before a checkpoint', startedOver(0), {}, 'resume (round 2) in runs/a, anew'],
  ['starting over, corrected before a checkpoint', startedOver(0), slower, 'round (round 3) in runs/a, anew'],
  [
    'starting over without the first weights',
    { ...holding(100), firstWeights: 'gpt2' },
    { ...slower, startOver: true },
    /^USAGE: .*began with gpt2.*--weights/,
  ],
  ['starting over from a round', holding(100), { startOver: true, from: 'runs/a/rounds/1' }, /^USAGE: --start-over/],
  ['after round 1 was undone', withoutCurrent(doubtful(100), 1), slower, ANEW],
  ['a second trial of a first round', tried, { ...slower, nextRound: true, trial: true }, `${ANEW}, trial`],
  ['another seed', holding(50), { asked: settings('steps: 100\nseed: 1') }, /^RUN_MISMATCH: .*seed 0 -> 1/],
  ['fewer steps than are done', holding(50), { asked: settings('steps: 40') }, /^RUN_MISMATCH: .*finished 50 steps/],
  ['a round is skipped', holding(100), round(3), /^RUN_MISMATCH: .*--round must be 1 to resume it or 2/],
  ['--round 2 without a model', empty, round(2), /^RUN_MISMATCH: .*no model to begin round 2/],
  ['--trial without a model', empty, { trial: true }, 'new (round 1) in runs/a, trial'],
  ['--trial for a run that only has invitations', holding(0), { trial: true }, 'new (round 1) in runs/a, trial'],
  ['--trial without a round', holding(50), { trial: true }, /^USAGE: --trial needs a round/],
  ['other weights for a stored run', { ...holding(50), ...foreign }, {}, /^USAGE: .*did not begin with other.gguf/],
  ['other weights for a later round', { ...holding(100), ...foreign }, round(2), /^USAGE: A later round starts/],
]

function outcomeOf(contents: DirectoryContents, more: Partial<StartRequest>): string {
  const request: StartRequest = { asked: settings(), ...files('first'), hasOtherPaths: false, sharedWith: 'invited' }
  try {
    const { kind, directory, specification } = decideOpening(contents, { ...request, ...more })
    const marks = `${startsOver(specification) ? ', anew' : ''}${specification.origin?.trial ? ', trial' : ''}`
    return `${kind} (round ${specification.round ?? 1}) in ${directory}${marks}`
  } catch (error) {
    return `${(error as MurmurError).code}: ${(error as MurmurError).message}`
  }
}

for (const [situation, contents, request, outcome] of TABLE)
  test(situation, t => {
    if (typeof outcome === 'string') t.is(outcomeOf(contents, request), outcome)
    else t.regex(outcomeOf(contents, request), outcome)
  })
