import { type Command, InvalidArgumentError, Option } from 'commander'
import { messageOf } from '../../core/errors.ts'
import { LEAST_CPU_SHARE } from '../../peer/training/limits/cpu-throttle.ts'
import { parseHours } from '../../peer/training/limits/hours.ts'
import type { LimitsInit } from '../../peer/training/limits/open-limits.ts'
import { number } from './arguments.ts'

export interface EnergyOptions extends LimitsInit {
  watts?: number
}

export const wattsOption = (): Option =>
  new Option(
    '--watts <n>',
    "This machine's power draw under full load, to estimate energy where no sensor is readable",
  ).argParser(number(0.1, 100_000))

/**
 * Adds the options that limit and measure energy use. They are only for commands that train in their own process,
 * because another program's loop can be neither measured nor held back.
 */
export function addEnergyOptions(command: Command): Command {
  return command
    .option('--hours <ranges>', 'Pause outside these hours of local time, such as 22-7 or 12:30-13:30,18-24', hours)
    .option('--mains-only', 'Pause on battery power')
    .option('--cpu-share <percent>', 'Rest between steps to use at most this share of all cores, such as 25%', share)
    .addOption(wattsOption())
}

function hours(text: string): string {
  try {
    parseHours(text)
    return text
  } catch (error) {
    throw new InvalidArgumentError(`${messageOf(error)}.`)
  }
}

function share(text: string): number {
  const value = Number(text.replace(/%$/, '')) / 100
  if (value >= LEAST_CPU_SHARE && value <= 1) return value
  throw new InvalidArgumentError(`Expected a percentage from ${100 * LEAST_CPU_SHARE}% to 100%.`)
}
