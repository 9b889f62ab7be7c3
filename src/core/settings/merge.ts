/** Keys that select a variant. The other keys of the mapping belong to that variant. */
export const CHOOSERS = ['kind', 'algorithm', 'policy']

/**
 * Merges two mappings at every depth; `over` has priority. If it selects another variant, such as another averaging algorithm, it
 * replaces the mapping. Pure.
 */
export function merged(base: unknown, over: unknown): unknown {
  if (over === undefined) return base
  if (!isMapping(base) || !isMapping(over)) return over
  if (CHOOSERS.some(key => over[key] !== undefined && over[key] !== base[key])) return over
  const keys = new Set([...Object.keys(base), ...Object.keys(over)])
  return Object.fromEntries([...keys].map(key => [key, merged(base[key], over[key])]))
}

export function isMapping(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/**
 * Returns the dotted keys of all values in nested mappings.
 * @param withEmpty whether a mapping without keys, as in `sites: {}`, counts as a value
 */
export function keysOf(value: unknown, { withEmpty = false } = {}): string[] {
  return Object.entries(isMapping(value) ? value : {}).flatMap(([key, item]) => {
    const isLeaf = !isMapping(item) || (withEmpty && Object.keys(item).length === 0)
    return isLeaf ? [key] : keysOf(item, { withEmpty }).map(inner => `${key}.${inner}`)
  })
}

/** Returns a copy of nested mappings with a value under a dotted key, or without the key if that is undefined. Pure. */
export function withSetting<T extends object>(mapping: T, key: string, value: unknown): T {
  const [name = '', ...rest] = key.split('.')
  const { [name]: inner, ...others } = mapping as Record<string, unknown>
  const next = rest.length > 0 ? withSetting(isMapping(inner) ? inner : {}, rest.join('.'), value) : value
  return (next === undefined ? others : { ...mapping, [name]: next }) as T
}
