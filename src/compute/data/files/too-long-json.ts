import type { MurmurError } from '../../../core/errors.ts'
import { invalidData, type Place } from './invalid-data.ts'
import { extractionAdvice } from './nested-lists.ts'
import { MAX_RECORD_CHARACTERS, RECORD_TOO_LONG, type Recognises } from './raw-record.ts'

const IN_ONE_OBJECT = `in one object, which is longer than the limit of ${MAX_RECORD_CHARACTERS / 1e6} MB`

/** How many characters are searched for the layout. */
const HEAD = 1_000_000

/** An object with more objects than this holds records by id. */
const MOST_FIELDS = 20

/**
 * Creates the error for a top-level object that exceeds the limit, with advice for its layout.
 * @param text the start of that object
 */
export function tooLongJson(text: string, place: Place, recognises: Recognises): MurmurError {
  const members = membersOf(text.slice(0, HEAD))
  const last = members.at(-1)
  const advice = (layout: string, filter: string, name: string): MurmurError =>
    invalidData(
      place,
      `holds ${layout} ${IN_ONE_OBJECT}: write one record a line, with jq -c '${filter}[]' FILE > ${name}.jsonl`,
    )
  if (!last || recognises(members.map(({ key }) => key))) return invalidData(place, RECORD_TOO_LONG)
  if (last.isList) return advice(`its records as a list, {"${last.key}": [...]},`, `."${last.key}"`, last.key)
  if (members.length > MOST_FIELDS) return advice('its records by id', '.', 'records')
  const nested = /"([\w.-]{1,100})"\s*:\s*\[\s*\{/.exec(text.slice(last.index, HEAD))?.[1]
  return invalidData(
    place,
    nested ? `holds its records as a nested list ${IN_ONE_OBJECT}: ${extractionAdvice(nested)}` : RECORD_TOO_LONG,
  )
}

export const isLargeObject = ({ message }: MurmurError): boolean => message.includes(IN_ONE_OBJECT)

/** The keys of the outermost object that hold an object, or a list of objects. */
function membersOf(head: string): { key: string; isList: boolean; index: number }[] {
  const members: ReturnType<typeof membersOf> = []
  let depth = 0
  let isInString = false
  for (const { 0: token, index } of head.matchAll(/\\.|["{}[\]]/g)) {
    if (token === '"') isInString = !isInString
    if (isInString) continue
    if (token === '}' || token === ']') depth--
    if ((token !== '{' && token !== '[') || ++depth !== 2) continue
    const key = /"([\w.-]+)"\s*:\s*$/.exec(head.slice(Math.max(0, index - 100), index))?.[1]
    const isList = /^\[\s*\{/.test(head.slice(index, index + 100))
    if (key && (isList || token === '{')) members.push({ key, isList, index })
  }
  return members
}
