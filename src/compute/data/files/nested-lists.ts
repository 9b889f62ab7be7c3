import { isMapping } from '../../../core/settings/merge.ts'
import { isMessage } from './record-content.ts'

/** A list of objects within a record, which may be the records that the file's author meant. */
export interface NestedList {
  key: string
  first: Record<string, unknown>
}

/** The most objects of a record that are searched. */
const MOST_SEARCHED = 1000

/** Returns a record's lists of objects, the outermost first. A conversation is no such list, since `data.fields` can name it. */
export function nestedLists(record: unknown): NestedList[] {
  const lists: NestedList[] = []
  const objects = isMapping(record) ? [record] : []
  for (let i = 0; i < Math.min(objects.length, MOST_SEARCHED); i++)
    for (const [key, cell] of Object.entries(objects[i]!)) {
      const first: unknown = Array.isArray(cell) ? cell[0] : cell
      if (!isMapping(first) || isMessage(first)) continue
      objects.push(first)
      if (Array.isArray(cell)) lists.push({ key, first })
    }
  return lists
}

/**
 * Returns the advice to write the items of every list with this key as JSON Lines, however deep those lie. Each gets
 * the texts of the objects around it, which may be its instruction or context. A key that a shell or jq might act on is
 * left for the user to fill in.
 */
export function extractionAdvice(key: string): string {
  const safe = /^[\p{L}\p{M}\p{N} _.-]{1,100}$/u.test(key) ? key : 'KEY'
  const texts = '($around + map_values(select(.[0]? // . | strings))) as $texts'
  const filter = `def f($around): (arrays[] | f($around)), (objects | ${texts} | (."${safe}" | arrays[] | $texts + objects), (.[] | f($texts))); f({})`
  return `write one record a line, with the texts around the list, with jq -c '${filter}' FILE > records.jsonl`
}
