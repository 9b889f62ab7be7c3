import type { ChatTemplate } from '../../compute/data/chat/chat-template.ts'
import type { TextFormat } from '../../compute/data/chat/text-format.ts'
import { renderChat } from '../../compute/data/chat/tool-chat.ts'
import { withNumbers } from '../../compute/data/chat/written-numbers.ts'
import { answersOf } from '../../compute/data/examples/answers.ts'
import { exampleEncoder } from '../../compute/data/examples/encode-example.ts'
import type { Sequence } from '../../compute/data/examples/example.ts'
import { type Conversation, readExamples } from '../../compute/data/examples/read-examples.ts'
import { THINK, trainsReasoning } from '../../compute/data/examples/reasoning.ts'
import { type DataFile, readRecords } from '../../compute/data/files/data-file.ts'
import { withSystem } from '../../compute/data/files/record-content.ts'
import { findTrainingFiles, type TextInput } from '../../compute/data/text-input.ts'
import { isErrorCode } from '../../core/errors.ts'
import { describeBase } from '../model-files/cached-model-path.ts'
import { type SiteData, withReading } from '../own-data/site-data.ts'
import type { RunSpecification } from '../specification/schema.ts'

// Releases up to 0.10.0 made one sequence of every conversation, left thinking as the template had it, and replaced any
// syntax of tool calls that the server could not parse. Their Jinja wrote values as JavaScript does.

type Input = Omit<TextInput, 'cache'>

/** Only `false` excluded an answer. Cells of tables hold their messages as JSON text, with escaped quotes. */
const OTHER_EXCLUSION = /"(loss|train|training)\\*"\s*:\s*(\\*")?(0|-1|no|bad|reject|thumb)/i

/**
 * Whether a run on examples has trained on other tokens than its files give today.
 * @throws MurmurError `DATA_INVALID`, `USAGE`, as training would
 */
export async function encodedOtherwise(
  { base, teacher, data }: RunSpecification,
  { data: paths, validation, reading }: SiteData,
): Promise<boolean> {
  if (data.kind !== 'text' || !paths) return false
  const settings = withReading(data, reading)
  const found = await findTrainingFiles({ paths, validationPaths: validation, directory: process.cwd() }, settings)
  if (found.content !== 'examples') return false
  const { files } = found
  for (const file of files)
    for await (const { values } of readRecords(file, settings))
      if (
        OTHER_EXCLUSION.test(
          withNumbers(JSON.stringify(values, (_, each) => (typeof each === 'bigint' ? `${each}` : each))),
        )
      )
        return true
  const source = teacher?.template ? teacher : base
  if (!source) {
    // Without a template, only a token that spans a question and its answer can begin a further sequence.
    const hasBytes = data.tokenizer.kind === 'bytes'
    return !hasBytes && (await some(files, settings, ({ turns }) => turns.filter(turn => turn.isTrained).length > 1))
  }
  const model = await describeBase(source).catch((error: unknown) => {
    if (!isErrorCode(error, 'MODEL_MISSING')) throw error
  })
  if (!model) return true // nothing can be compared
  const format = { template: model.chat.source, begins: model.begins, ends: model.ends }
  return await anyDiffers(files, { tokenizer: model.tokenizer, format, settings })
}

export async function anyDiffers(files: readonly DataFile[], given: Input): Promise<boolean> {
  const input = { ...given, settings: { ...given.settings, redaction: undefined } }
  const { encode } = await exampleEncoder(files, input, Infinity)
  const earlier = await earlierTemplate(input.format)
  return await some(files, input.settings, example => {
    const [sequence, ...others] = encode(example).sequences
    return (
      others.length > 0 ||
      (sequence !== undefined && earlier !== undefined && differs(example, sequence, earlier, input))
    )
  })
}

async function earlierTemplate({ template }: TextFormat): Promise<ChatTemplate | undefined> {
  if (!template) return undefined
  const { jinjaChat } = await import('../../compute/data/chat/jinja-chat.ts')
  const { jinja, ...tokens } = template
  return jinjaChat(jinja, tokens, () => {})
}

async function some(
  files: readonly DataFile[],
  settings: Input['settings'],
  holds: (example: Conversation) => boolean,
): Promise<boolean> {
  for (const file of files) for await (const example of readExamples(file, settings)) if (holds(example)) return true
  return false
}

/** Compares the last answer and its prompt, which holds all earlier answers, with what the earlier rules made of them. */
function differs(
  { turns, tools, variables }: Conversation,
  sequence: Sequence,
  earlier: ChatTemplate,
  { tokenizer, format, settings }: Input,
): boolean {
  const messages = withSystem(turns, settings.system)
  const last = messages.findLastIndex(({ isTrained }) => isTrained)
  // Reasoning reached a template only as `reasoning_content`.
  const { jinja } = format.template!
  if (trainsReasoning(turns) && jinja.includes('.thinking') && !jinja.includes('reasoning_content')) return true
  const [before, whole] = [last, last + 1].map(count =>
    renderChat(earlier, messages.slice(0, count), { tools, variables, addGenerationPrompt: count === last }),
  ) as [string, string]
  const { prompt, answer } = answersOf(sequence).at(-1)!
  if (tokenizer.encode(before).join() !== prompt.join()) return true
  // A thought that the template lacks is written as it was. Any other answer that did not continue its prompt was bare.
  const parts = tokenizer.decode(answer).split(THINK.close)
  const kept = whole.startsWith(before)
    ? whole.slice(before.length)
    : parts.length > 1
      ? whole
      : messages[last]!.content
  return !(kept + tokenizer.decode(format.ends.slice(0, 1))).includes(parts.at(-1)!.trimStart())
}
