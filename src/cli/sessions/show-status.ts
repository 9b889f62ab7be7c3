import { version } from '../../core/version.ts'
import type { RunList } from '../../dashboard/api/runs.ts'
import type { SwarmState } from '../../dashboard/api/state.ts'
import type { RunsDirectory } from '../../dashboard/runs/runs-directory.ts'
import { RunView } from '../../dashboard/view/run-view.ts'
import { formatPercent, printable } from '../../tasks/format.ts'
import { askSites } from '../../tasks/rounds/site-states.ts'
import { renderRuns } from '../results/render-overview.ts'
import { renderStatus } from '../results/render-status.ts'
import type { CommandContext } from '../terminal/context.ts'
import { tableWithin } from '../terminal/table.ts'
import { openSource, placeToShow, readDeparture, readRounds, severalRuns } from './open-source.ts'

interface ShowStatusInit {
  watch?: boolean
  /** Seconds to observe a swarm before the first output. */
  listen: number
}

const LOOK_MS = 50
const REDRAW_MS = 1000
const PRINT_MS = 5000

/** Columns of text without a terminal. */
const PLAIN_COLUMNS = 160

/** Shows what a run directory or an invitation leads to, once or until the signal fires. */
export async function showStatus(
  context: CommandContext,
  { watch = false, listen }: ShowStatusInit,
  given: string | undefined,
): Promise<void> {
  const listenMs = 1000 * listen
  const where = await placeToShow(context, given)
  const several = await severalRuns(context, where)
  if (several) return await showRuns(several, watch, context)
  const { clock, output } = context
  await using resources = new AsyncDisposableStack()
  const { source, directory } = await openSource(context, where, resources)
  const view = new RunView({ clock, source }, { version: version() })
  // A redrawn screen starts at once and shows how much was read.
  if (!watch) await untilWhole(view, listenMs, context)
  const lines = (columns: number, rows: number) =>
    renderStatus(view.info(), view.state(), source.timeline.curves(), { columns, rows, paint: output.paint })
  const sites = directory === undefined ? undefined : await askSites(context, directory, listenMs, resources)
  const look = async (): Promise<Look> => {
    const found = await readRounds(directory, sites?.sites())
    if (!found) return { value: view.state(), lines }
    const { table, ...rounds } = found
    return {
      value: { ...view.state(), ...rounds },
      lines(columns, rows) {
        const listed = table.rows.length > 0 ? tableWithin(columns, table.titles, table.rows) : ['No round yet']
        const above = [...listed, ...table.notes.map(printable)]
        return source.timeline.range ? [...above, '', ...lines(columns, rows - above.length - 1)] : above
      },
    }
  }
  await repeat(async () => withDeparture(await look(), await readDeparture(directory)), watch, context)
}

/** Adds that a site has left, because its records look like those of a site that was interrupted. */
function withDeparture(look: Look, departure: string | undefined): Look {
  if (!departure) return look
  return {
    value: { ...look.value, left: true },
    lines: (columns, rows) => [departure, ...look.lines(columns, rows - 1)],
  }
}

/** The list of a directory's runs, in place of one run's state. */
async function showRuns(directory: RunsDirectory, watch: boolean, context: CommandContext): Promise<void> {
  const look = async () => {
    const list = await directory.list()
    return {
      value: list,
      lines: (columns: number, rows: number) => renderRuns(list, columns).slice(0, Math.max(2, rows - 1)),
    }
  }
  await repeat(look, watch, context)
}

interface Look {
  /** The object that `--json` prints. */
  value: (SwarmState | RunList) & { left?: true }
  lines(columns: number, rows: number): string[]
}

/** Prints what there is to see, or shows it again and again until the signal fires. */
async function repeat(
  look: () => Promise<Look>,
  watch: boolean,
  { output, clock, signal }: Pick<CommandContext, 'clock' | 'signal' | 'output'>,
): Promise<void> {
  const print = ({ value, lines }: Look) =>
    output.result(value, () => lines(output.columns ?? PLAIN_COLUMNS, Number.POSITIVE_INFINITY).join('\n'))
  if (!watch) return print(await look())
  const screen = output.json ? undefined : await output.screen()
  try {
    while (!signal.aborted) {
      const seen = await look()
      if (screen) screen.draw(seen.lines)
      else print(seen)
      await clock.sleep(screen ? REDRAW_MS : PRINT_MS, signal).catch(() => {}) // Ctrl-C ends it politely
    }
  } finally {
    screen?.done()
  }
}

/**
 * Waits until records are indexed, so that totals cover the whole run, or until a swarm was observed as long as asked.
 */
async function untilWhole(
  { source }: RunView,
  listenMs: number,
  { clock, signal, output }: Pick<CommandContext, 'clock' | 'signal' | 'output'>,
): Promise<void> {
  if (source.sources().some(({ kind }) => kind === 'status')) await clock.sleep(listenMs, signal)
  const whole = () => source.indexed === 1 || source.sources().some(({ problem }) => problem !== null)
  if (whole()) return
  const reading = await output.taskProgress()
  try {
    while (!whole()) {
      reading.show(() => [`Reading the records: ${formatPercent(source.indexed)}`])
      await clock.sleep(LOOK_MS, signal)
    }
    reading.show(() => [])
  } finally {
    reading.stop()
  }
}
