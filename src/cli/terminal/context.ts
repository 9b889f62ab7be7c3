import type { Option } from 'commander'
import type { Probes } from '../../http/probes.ts'
import type { TaskContext } from '../../tasks/context.ts'
import type { Interrupt } from './interrupt.ts'
import type { Output } from './output.ts'

/** What a command uses besides its arguments. */
export interface CommandContext extends TaskContext {
  output: Output
  interrupt: Interrupt
  /** The options that the user has set, on the command line or in the environment. */
  given?: readonly Option[]
  /** The health probes, to which a command adds what it runs. Present only with --health. */
  probes?: Pick<Probes, 'add'>
}
