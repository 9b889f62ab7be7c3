import { type Conversation, readExamples } from '../../compute/data/examples/read-examples.ts'
import { hasReasoning } from '../../compute/data/examples/reasoning.ts'
import type { SitePrompt } from '../../compute/data/examples/site-prompt.ts'
import type { DataFile } from '../../compute/data/files/data-file.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import { withNumbers } from '../../compute/data/written-numbers.ts'
import type { TrainerConfig } from '../../compute/trainer/trainer-config.ts'
import { type Telemetry, warn } from '../../core/telemetry.ts'

/** Share of the examples that must agree. */
const NEARLY_ALL = 0.9

/** Distinct values that are counted, of the system message and of each variable; and distinct variables. */
const MOST_VALUES = 64

/** Examples whose values are counted, of all files together. */
const SAMPLE = 20_000

type Counts<Value> = Map<Value, number>

/** The system message and variables of nearly all of a site's examples. Warns if they need a message and have none in common. */
export async function findSitePrompt(
  { data, own }: Pick<TrainerConfig, 'data' | 'own'>,
  telemetry: Telemetry,
  signal: AbortSignal,
): Promise<SitePrompt> {
  if (data.kind !== 'text' || !own.data) return {}
  const { files } = await findTextFiles(
    { paths: own.data, validationPaths: own.validation, directory: process.cwd() },
    data,
  )
  const messages: Counts<string | undefined> = new Map([[data.system, 0]])
  const values = new Map<string, Counts<string>>()
  const uses = { hasReasoning: false, hasTools: false }
  const noteUses = ({ turns, tools, isRejected }: Conversation): void => {
    if (isRejected) return
    uses.hasReasoning ||= turns.some(turn => turn.isTrained && hasReasoning(turn))
    uses.hasTools ||= tools.length > 0 || turns.some(turn => turn.role === 'tool' || turn.tool_calls)
  }
  const settings = own.redaction?.replace ? { ...data, redaction: own.redaction } : data
  const unfinished: DataFile[] = []
  let all = 0
  for (const file of files) {
    const last = all + SAMPLE / files.length
    for await (const example of readExamples(file, settings)) {
      signal.throwIfAborted()
      const [first] = example.turns
      if (example.isRejected || !first) continue
      noteUses(example)
      count(messages, first.role === 'system' ? first.content : data.system)
      countVariables(values, example)
      if (++all < last) continue
      unfinished.push(file)
      break
    }
  }
  // One example is enough to teach either, so a sample cannot rule them out. No text is kept, which saves the slow redaction.
  for (const file of unfinished) {
    for await (const example of readExamples(file, data)) {
      signal.throwIfAborted()
      if (uses.hasReasoning && uses.hasTools) break
      noteUses(example)
    }
  }
  const common = <Value>(counts: Counts<Value>): Value[] =>
    [...counts].flatMap(([value, times]) => (times >= NEARLY_ALL * all ? [value] : []))
  const variables = Object.fromEntries(
    [...values].flatMap(([name, counts]) => common(counts).map(json => [name, JSON.parse(json)])),
  )
  const [systemMessage = data.system] = common(messages)
  const plain = [...messages].filter(([message]) => message === data.system || message?.trim() === '')
  if (common(messages).length === 0 && plain.reduce((sum, [, times]) => sum + times, 0) < all / 2)
    warn(
      telemetry,
      'system-messages-differ',
      'The examples have different system messages, so none becomes the default: requests to this model must bring theirs',
    )
  return { systemMessage, promptTraits: { variables, ...uses } }
}

function count<Value>(counts: Counts<Value>, value: Value): void {
  if (counts.has(value) || counts.size < MOST_VALUES) counts.set(value, (counts.get(value) ?? 0) + 1)
}

function countVariables(values: Map<string, Counts<string>>, { variables = {} }: Conversation): void {
  // A number that keeps its spelling reaches the template as text, under a mark that only this process knows.
  const spelled = (_: string, value: unknown): unknown => (typeof value === 'string' ? withNumbers(value) : value)
  for (const [name, value] of Object.entries(variables)) {
    if (!values.has(name) && values.size < MOST_VALUES) values.set(name, new Map())
    if (values.has(name)) count(values.get(name)!, JSON.stringify(value, spelled))
  }
}
