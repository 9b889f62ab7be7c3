import { isWrittenNumber } from './written-numbers.ts'

// Chat templates are written for Python's Jinja. Our engine writes `true` for `True` and JSON for a list, its `strip`
// ignores which characters to remove, its variables outlive a loop's iteration, and it lacks some filters. Tool calls
// and reasoning would show all that, so a parsed template is changed to behave as in Python.

/** A node of the engine's syntax tree. */
interface Node {
  type: string
  value?: unknown
  [child: string]: unknown
}

/** A value inside the engine. */
interface Value {
  type: string
  value: unknown
}

/** Writes a value as Python's `str` does. */
function str(value: Value): string {
  if (value.type === 'StringValue') return value.value as string
  return value.type === 'UndefinedValue' ? '' : repr(value)
}

const ESCAPES: Record<string, string> = { '\n': '\\n', '\r': '\\r', '\t': '\\t', '\\': '\\\\' }

function quoted(text: string): string {
  const quote = text.includes("'") && !text.includes('"') ? '"' : "'"
  const escaped = text.replaceAll(/(?! )[\\\p{C}\p{Z}]/gu, character => {
    const hex = character.codePointAt(0)!.toString(16)
    const [letter, digits] = hex.length <= 2 ? ['x', 2] : hex.length <= 4 ? ['u', 4] : ['U', 8]
    return ESCAPES[character] ?? `\\${letter}${hex.padStart(digits, '0')}`
  })
  return quote + escaped.replaceAll(quote, `\\${quote}`) + quote
}

function repr(given: Value): string {
  const { type, value } = given
  if (type === 'NullValue') return 'None'
  if (typeof value === 'boolean') return value ? 'True' : 'False'
  if (typeof value === 'string') return quoted(value)
  if (Array.isArray(value)) return `[${value.map(repr).join(', ')}]`
  if (value instanceof Map) return `{${[...value].map(([key, each]) => `${quoted(key)}: ${repr(each)}`).join(', ')}}`
  return String(given)
}

function strip(text: string, characters: string, method: string): string {
  let [start, end] = [0, text.length]
  if (method !== 'rstrip') while (start < end && characters.includes(text[start]!)) start++
  if (method !== 'lstrip') while (start < end && characters.includes(text[end - 1]!)) end--
  return text.slice(start, end)
}

const isText = (value: unknown): boolean => typeof value === 'string' && !isWrittenNumber(value)
const isCollection = (value: unknown): boolean => isText(value) || Array.isArray(value) || value instanceof Map

/** Jinja's tests, where the engine's differ or would take a number that keeps its spelling for a text. */
const TESTS: Record<string, (value: unknown) => boolean> = {
  string: isText,
  number: value => typeof value === 'number' || typeof value === 'boolean' || isWrittenNumber(value),
  iterable: isCollection,
  sequence: isCollection,
}

/** Turns a value back into what the engine takes from a function. */
function plain({ value }: Value): unknown {
  if (Array.isArray(value)) return value.map(plain)
  return value instanceof Map ? Object.fromEntries([...value].map(([key, each]) => [key, plain(each)])) : value
}

/** The filter `reject`, with the tests `in` and `equalto`. */
const reject = (list: Value[], test: string, others: unknown): unknown[] =>
  list.map(plain).filter(item => !(test === 'in' ? (others as Value[]).map(plain).includes(item) : item === others))

/** The variables that a template needs after `withPythonValues`. */
export const PYTHON_FUNCTIONS = {
  // The engine would pass a bare value without its type, so it comes in a list.
  python_str: ([value]: [Value]): string => str(value),
  python_strip: strip,
  python_reject: reject,
  python_is: (value: unknown, test: string, negate: number): boolean => TESTS[test]!(value) !== Boolean(negate),
}

/** The keys under which a node lists the statements whose values are written. */
const BLOCKS = ['body', 'alternate', 'defaultBlock']

/** The expressions that may give something else than a text. */
const MAY_BE_OTHER = /^(Identifier|Ternary|(Member|Call|Filter|Test|Select)Expression)$/

/** The variables that some statements set in their own scope. */
const assignedIn = (statements: unknown): string[] =>
  (statements as Node[]).flatMap(({ type, assignee, body, alternate }) => {
    if (type === 'If') return [...assignedIn(body), ...assignedIn(alternate)]
    return type === 'Set' && (assignee as Node).type === 'Identifier' ? [(assignee as Node).value as string] : []
  })

/** Changes a parsed template in place, so that it treats values as Python does. */
export function withPythonValues(program: object): void {
  // The engine looks for `caller` and `varargs` only in nodes of its own classes.
  const node = (fields: Node): Node => Object.setPrototypeOf(fields, Object.getPrototypeOf(program))
  const call = (name: keyof typeof PYTHON_FUNCTIONS, ...args: unknown[]): Node =>
    node({ type: 'CallExpression', callee: node({ type: 'Identifier', value: name }), args })
  const text = (value: unknown): Node => node({ type: 'StringLiteral', value })
  const written = (each: unknown): Node =>
    (each as Node).type === 'StringLiteral'
      ? (each as Node)
      : call('python_str', node({ type: 'ArrayLiteral', value: [each] }))

  const changed = (old: Node): Node => {
    const { type } = old
    const { operand, filter, test, operator, callee } = old as unknown as Record<string, Node>
    const name = String((filter ?? test ?? operator ?? (callee?.property as Node | undefined))?.value)
    if (type === 'FilterExpression' && name === 'string') return written(operand)
    if (type === 'FilterExpression' && name === 'trim') return Object.assign(old, { operand: written(operand) })
    const [applied, given = []] = [(filter?.callee as Node | undefined)?.value, filter?.args as Node[] | undefined]
    // The engine's `unique` is case-sensitive, but takes no argument that says so.
    if (applied === 'unique' && given.length === 1 && (given[0]!.key as Node | undefined)?.value === 'case_sensitive')
      return Object.assign(old, { filter: filter!.callee })
    if (applied === 'reject' && /^(in|equalto)$/.test(String(given[0]?.value)))
      return call('python_reject', operand, ...given)
    if (type === 'BinaryExpression' && name === '~')
      return Object.assign(old, { left: written(old.left), right: written(old.right) })
    if (type === 'TestExpression' && Object.hasOwn(TESTS, name))
      return call('python_is', operand, text(name), node({ type: 'IntegerLiteral', value: Number(old.negate) }))
    const [characters] = (old.args ?? []) as Node[]
    if (type === 'CallExpression' && /^[lr]?strip$/.test(name) && characters)
      return call('python_strip', callee!.object, characters, text(name))
    return old
  }

  /** Makes each iteration of a loop begin with the variables as they were before it. */
  const scoped = (statement: Node): Node[] => {
    if (statement.type !== 'For') return [statement]
    const targets = [(statement.loopvar as Node).value].flat().map(each => (each as Node).value ?? each)
    const names = [...new Set(assignedIn(statement.body))].filter(name => !targets.includes(name))
    const set = (to: string, from: string): Node => {
      const [assignee, value] = [to, from].map(value => node({ type: 'Identifier', value }))
      return node({ type: 'Set', assignee, value, body: [] })
    }
    statement.body = [...names.map(name => set(name, `outer ${name}`)), ...(statement.body as Node[])]
    return [...names.map(name => set(`outer ${name}`, name)), statement]
  }

  const visit = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(visit)
    if (value instanceof Map) return new Map([...value].map(([key, each]) => [visit(key), visit(each)]))
    if (typeof value !== 'object' || value === null) return value
    const parent = value as Node
    for (const [key, child] of Object.entries(parent)) parent[key] = visit(child)
    for (const key of BLOCKS.filter(key => Array.isArray(parent[key])))
      parent[key] = (parent[key] as Node[]).flatMap(each =>
        MAY_BE_OTHER.test(each.type) ? written(each) : scoped(each),
      )
    return changed(parent)
  }
  visit(program)
}
