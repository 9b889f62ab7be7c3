import type { HorizontalAxis } from './horizontal-axis.ts'
import type { Values } from './series.ts'

export interface Line {
  readonly label: string
  readonly values: Values
  /** The name of a CSS custom property, without its `--`. */
  readonly colour: string
  readonly faint?: boolean
  readonly width?: number
  readonly dash?: readonly number[]
  /** Whether the area down to the next line is filled. */
  readonly band?: boolean
  /** Whether a few values far apart are drawn as dots too, since what lies between them was not measured. */
  readonly dots?: boolean
  /** Whether the measured curve is drawn faintly behind the smoothed one, when smoothing is on. */
  readonly noisy?: boolean
}

export interface Drawing {
  readonly xs: readonly number[]
  readonly lines: readonly Line[]
  readonly axis: HorizontalAxis
  readonly log: boolean
  readonly smoothing: number
  readonly incidents?: readonly { x: number; kind: string }[]
}

/** What the page shows elsewhere for the moment shown, by a line's label: the heading shows the same. */
export type Figures = Readonly<Record<string, number | null | undefined>>

export interface PlotInit {
  readonly title: string
  /** Names of the series whose values the heading shows. Without them, a card at the pointer shows all. */
  readonly headed?: readonly string[]
  readonly format: (value: number | null) => string
  /** A shorter format, for the ticks. */
  readonly axisFormat?: (value: number | null) => string
  /** Fixed ends of the vertical axis, where they are known; it is then never logarithmic. */
  readonly range?: readonly [number, number]
  readonly zeroBased?: boolean
}
