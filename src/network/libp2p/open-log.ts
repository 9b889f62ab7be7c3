import { logger } from '@libp2p/logger'
import { openDebugLog } from '../../core/debug-log.ts'

/** Switches on the areas of the debug log that `DEBUG` names. */
export const openLog = (): void => openDebugLog(logger)
