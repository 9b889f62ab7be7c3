import type { RunSpecification } from '../specification/schema.ts'

/**
 * Whether a host may name data that it never reads. Before runs had `sites`, the host of a later stage or slice was not
 * refused for that, and its directory must resume by the same command.
 * @param last the stage or slice in the directory's last checkpoint
 */
export const mayIgnoreData = ({ sites }: Pick<RunSpecification, 'sites'>, last: number | undefined): boolean =>
  !sites && Boolean(last)
