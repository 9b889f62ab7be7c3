import { type TextFormat, templateMarks } from '../chat/text-format.ts'
import { supportOf, usesTools } from '../chat/tool-chat.ts'
import type { DataFile } from '../files/data-file.ts'
import { type Turn, withSystem } from '../files/record-content.ts'
import type { TextInput } from '../text-input.ts'
import type { Omission } from '../tokens/token-sequence.ts'
import { ConversationEncoder, type EncodedConversation } from './encode-conversation.ts'
import type { Sequence } from './example.ts'
import { type Conversation, readExamples } from './read-examples.ts'
import { thinkingSwitch, trainsReasoning } from './reasoning.ts'
import type { PromptTraits } from './site-prompt.ts'

export interface Encoded extends Omit<EncodedConversation, 'lacks'> {
  notes: Omission[]
}

export type Encode = (example: Conversation) => Encoded

/** Encodes a site's records. `variables` are those that it gives every record, unless that has its own value. */
export interface ExampleEncoder extends Pick<PromptTraits, 'variables' | 'hasOwnCalls'> {
  encode: Encode
}

/**
 * Prepares to turn the records of some files into the tokens that are trained on. If any has reasoning, the model will
 * be served with thinking on, so all of them are trained that way.
 * @throws MurmurError `USAGE` for a chat format that cannot be trained; `DATA_INVALID`
 */
export async function exampleEncoder(
  files: readonly DataFile[],
  { tokenizer, format, settings, thinks }: Omit<TextInput, 'cache'>,
  context: number,
): Promise<ExampleEncoder> {
  const encoder = await ConversationEncoder.open(tokenizer, format)
  const marks = await templateMarks(format)
  const ends = format.ends.map(token => tokenizer.decode([token])).filter(Boolean)
  const thinking = thinkingSwitch(encoder.chat)
  const defaults = thinking && (thinks || (await anyReasoning(files, settings))) ? thinking : {}
  const { syntax, definitions, isComplete } = supportOf(encoder.chat)
  const isReplaced = !isComplete && !definitions && format.template?.jinja.includes('tool_calls')
  const callsNote = syntax ? isReplaced && 'replacedCalls' : 'ownCalls'
  const encode: Encode = ({ turns: given, tools, variables: own, isRejected, hasStructure }) => {
    if (isRejected || !given.some(({ isTrained }) => isTrained))
      return { sequences: [], notes: [isRejected ? 'rejected' : 'empty'] }
    const turns = given.map(turn => withoutEnd(turn, ends))
    const prompt = turns.length === 2 ? marks.asPrompt(turns[0]!.content) : undefined
    // A rendered prompt has made its choices already.
    const options = { tools, prompt, variables: prompt === undefined ? { ...defaults, ...own } : own }
    const { sequences, needed, lacks } = encoder.encode(withSystem(turns, settings.system), context, options)
    const learnable = sequences.map(sequence => withLearnableEnd(sequence, format))
    const notes = [
      ...new Set(lacks),
      needed && (sequences.length > 0 ? 'shortened' : 'tooLong'),
      !prompt && turns.some(({ content }) => marks.hasMarkers(content)) && 'markers',
      hasStructure && 'structure',
      usesTools(turns, tools) && callsNote,
      learnable.some((each, i) => each !== sequences[i]) && 'otherEnd',
    ] as const
    return { sequences: learnable, needed, notes: notes.filter(note => typeof note === 'string') }
  }
  return { encode, variables: defaults, hasOwnCalls: !syntax }
}

async function anyReasoning(files: readonly DataFile[], settings: TextInput['settings']): Promise<boolean> {
  for (const file of files)
    for await (const { turns, isRejected } of readExamples(file, { ...settings, redaction: undefined }))
      if (!isRejected && trainsReasoning(turns)) return true
  return false
}

/** Removes an end token from an answer's text, since the template adds it. A </s> that closes an HTML tag stays. */
function withoutEnd(turn: Turn, ends: readonly string[]): Turn {
  const content = turn.content.trimEnd()
  const end = ends.find(each => content.endsWith(each) && !(each === '</s>' && content.includes('<s>')))
  return end && turn.role === 'assistant' ? { ...turn, content: content.slice(0, -end.length) } : turn
}

/**
 * Replaces a last end token that the model cannot learn. Earlier answers keep the template's token, as served prompts
 * do, but the loss leaves it out.
 */
function withLearnableEnd(sequence: Sequence, { ends, unlearned }: TextFormat): Sequence {
  const { tokens, trained } = sequence
  if (!unlearned?.includes(tokens.at(-1)!)) return sequence
  const changed = tokens.with(-1, ends.find(token => !unlearned.includes(token))!)
  return { tokens: changed, trained: trained.map((isTrained, i) => isTrained && !unlearned.includes(changed[i]!)) }
}
