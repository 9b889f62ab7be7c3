/**
 * Replaces NaN by null and Infinity by text. JSON has neither, but Python's `json.dumps` writes both, NaN for an empty
 * cell of pandas.
 */
export function withoutNaN(json: string): string {
  if (!/NaN|Infinity/.test(json)) return json
  let isInString = false
  // A pattern for whole strings would overflow the stack on long ones.
  return json.replaceAll(/\\.|"|NaN|-?Infinity/g, token => {
    if (token === '"') isInString = !isInString
    if (isInString || token === '"' || token.startsWith('\\')) return token
    return token === 'NaN' ? 'null' : `"${token}"`
  })
}
