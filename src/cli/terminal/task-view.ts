import type { TaskView } from '../../tasks/context.ts'
import type { Canvas } from './peer-view.ts'

const FRAME_MS = 100
const PLAIN_EVERY_MS = 10_000
const PLAIN_COLUMNS = 80

export const silentTask: TaskView = { show: () => {}, stop: () => {} }

/** Returns a view for a terminal, which redraws in place at most ten times a second. */
export function liveTask(canvas: Canvas): TaskView & { redraw(): void } {
  let lines: (columns: number) => readonly string[] = () => []
  let changed = false
  const redraw = () => {
    changed = false
    const { columns, rows } = canvas.options()
    canvas.draw(lines(columns).slice(0, Math.max(1, rows - 1)))
  }
  const frames = setInterval(() => changed && redraw(), FRAME_MS)
  frames.unref()
  return {
    show(next) {
      lines = next
      changed = true
    },
    redraw,
    stop() {
      clearInterval(frames)
      if (changed) redraw()
      canvas.done()
    },
  }
}

/** Returns a view for a log, which prints the first line every ten seconds if it has changed. */
export function plainTask(line: (text: string) => void, now: () => number): TaskView {
  let printedAt = Number.NEGATIVE_INFINITY
  let last = ''
  return {
    show(lines) {
      if (now() - printedAt < PLAIN_EVERY_MS) return
      const [first = ''] = lines(PLAIN_COLUMNS)
      if (first === last) return
      printedAt = now()
      last = first
      line(first)
    },
    stop() {},
  }
}
