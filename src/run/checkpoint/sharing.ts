import { join, relative } from 'node:path'
import * as z from 'zod'
import { readStored, writeStored } from '../../core/files/stored-json.ts'
import { answerNeeded } from '../../core/question.ts'
import { formerSharing } from '../migrations/sharing.ts'
import { readRunSpecification, runPaths } from './run-directory.ts'
import { currentRound, readRound } from './stored-rounds.ts'

/** Who may get a directory's model, the narrowest audience first. */
const AUDIENCES = ['nobody', 'invited', 'anyone'] as const

export type SharedWith = (typeof AUDIENCES)[number]

export interface SharingInit {
  /** Who gets the model after this start. */
  sharedWith: SharedWith
  /** Whether the directory's model may go to a wider audience than it had. @default false: that is a question */
  shareModel?: boolean | undefined
}

const contents = z.object({ sharedWith: z.enum(AUDIENCES) })
const fileOf = (directory: string): string => join(directory, 'sharing.json')

/** @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED` */
export const readRecordedSharing = async (directory: string): Promise<SharedWith | undefined> =>
  (await readStored('sharing', fileOf(directory), contents))?.sharedWith

/**
 * Returns who may get the model in a directory; undefined if it holds none.
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function readSharing(directory: string): Promise<SharedWith | undefined> {
  if (!(await readRound(directory))?.checkpoint && !(await currentRound(directory))) return undefined
  const paths = runPaths(directory)
  return (await readRecordedSharing(directory)) ?? (await formerSharing(paths, (await readRunSpecification(paths))!))
}

/** @throws MurmurError `STORAGE_FAILED` */
export const recordSharing = (directory: string, sharedWith: SharedWith): Promise<void> =>
  writeStored('sharing', fileOf(directory), { sharedWith })

export const isWider = (audience: SharedWith, had: SharedWith | undefined): boolean =>
  had !== undefined && AUDIENCES.indexOf(audience) > AUDIENCES.indexOf(had)

/**
 * Asks before the model in a directory goes to a wider audience than it had.
 * @throws MurmurError `ANSWER_NEEDED`
 */
export function confirmSharing(
  directory: string,
  had: SharedWith | undefined,
  { sharedWith, shareModel }: SharingInit,
  mayStartOver = false,
): void {
  if (shareModel || !isWider(sharedWith, had)) return
  const history = had === 'nobody' ? 'was trained alone' : 'was trained in a private run'
  const audience = sharedWith === 'anyone' ? 'Anyone who reaches a peer' : 'The other sites'
  const danger = `The model in ${relative('.', directory) || '.'} ${history}, and can repeat its data. ${audience} would get it`
  if (mayStartOver)
    throw answerNeeded({
      situation: `${danger}.`,
      question: 'Begin afresh, and keep that model at home?',
      flag: '--start-over',
      otherwise: '--share-model',
    })
  throw answerNeeded({
    situation: `${danger}, whereas a run in another --directory begins without it.`,
    question: 'Share this model?',
    flag: '--share-model',
  })
}
