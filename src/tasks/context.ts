import type { Clock } from '../core/time/clock.ts'
import type { RecordSink } from '../run/records/recorder.ts'

/** What a task uses besides its options. A script can pass its own, as the command line does. */
export interface TaskContext {
  output: Reporter
  /** The signal that fires when the user asks the task to stop. */
  signal: AbortSignal
  clock: Clock
}

/** Where a task says what it is doing. Its result is its return value, and never goes here. */
export interface Reporter {
  line(text: string): void
  warn(message: string): void
  /** Says what a user must know before passing a file on, even if lines are not wanted. */
  notice(text: string): void
  /** Tells a program that something has happened. @param instead the line for people */
  event(value: unknown, instead?: string): void
  taskProgress(): Promise<TaskView>
  /** Shows a peer's events until it is stopped. */
  peerProgress(init: { shape: 'peer' }): Promise<RecordSink & { stop(): void }>
}

/** Shows the progress of a long task in a few lines. */
export interface TaskView {
  /** Sets the lines to show. @param lines returns them for the terminal's width, the most important one first */
  show(lines: (columns: number) => readonly string[]): void
  /** Stops the view, and leaves its last lines on the screen. */
  stop(): void
}
