import type { TemplateMessage, Tool, ToolCall } from '../../src/compute/data/chat/chat-template.ts'
import { type Random, random } from '../../src/core/math/random.ts'

export const WORDS = 'shelf box north ferry honey seven Zürich 東京 it\'s "so" 4.5 {x} a<b'.split(' ')

/** A record of a data file, in the spelling that transformers takes. */
interface DrawnConversation {
  messages: TemplateMessage[]
  tools?: Tool[]
}

const typed = (type: string) => ({ type, description: `Some ${type}` })
const PROPERTIES = {
  city: typed('string'),
  days: typed('integer'),
  rate: typed('number'),
  exact: typed('boolean'),
  tags: { ...typed('array'), items: { type: 'string' } },
  range: { ...typed('object'), properties: { low: typed('integer'), open: typed('boolean') } },
}
const TOOLS: Tool[] = ['look_up', 'count'].map(name => ({
  type: 'function',
  function: {
    name,
    description: 'Finds out.',
    parameters: { type: 'object', properties: PROPERTIES, required: ['city'] },
  },
}))

/** Returns words after a name that no other text of the conversation has. */
const textOf = (draw: Random, name: string): string =>
  [name, ...draw.shuffle([...WORDS]).slice(0, 3)].join(draw.integer(4) === 0 ? '\n' : ' ')

function callOf(draw: Random, id: string): ToolCall {
  const others = { days: 3, rate: 2.5, exact: draw.integer(2) === 0, tags: ['a', "b's"], range: { low: 1, open: true } }
  const values = [['city', textOf(draw, id)], ...draw.shuffle(Object.entries(others)).slice(0, 3)]
  const { name } = TOOLS[draw.integer(2)]!.function
  return { id, type: 'function', function: { name, arguments: Object.fromEntries(values) } }
}

/**
 * Draws a conversation with two or three questions. The seed's three lowest bits say whether it has reasoning, tools and
 * a system message, so eight seeds in a row give every combination.
 */
export function drawnConversation(seed: number): DrawnConversation {
  const draw = random(seed)
  const [thinks, hasTools, hasSystem] = [1, 2, 4].map(bit => (seed & bit) !== 0)
  const isInline = draw.integer(3) === 0
  const messages: TemplateMessage[] = hasSystem ? [{ role: 'system', content: textOf(draw, 'rule') }] : []
  const answer = (content: string, calls?: ToolCall[]): void => {
    const isFirst = !messages.some(({ role }) => role === 'assistant')
    const reasoning = thinks && (isFirst || draw.integer(4) > 0) && textOf(draw, `thought${messages.length}`)
    messages.push({
      role: 'assistant',
      content: reasoning && isInline ? `<think>\n${reasoning}\n</think>\n\n${content}` : content,
      ...(reasoning && !isInline && { reasoning_content: reasoning }),
      ...(calls && { tool_calls: calls }),
    })
  }
  for (let question = 0, count = 2 + draw.integer(2); question < count; question++) {
    messages.push({ role: 'user', content: textOf(draw, `question${question}`) })
    if (hasTools && (question === 0 || draw.integer(3) === 0)) {
      const calls = Array.from({ length: draw.integer(5) === 0 ? 2 : 1 }, (_, i) =>
        callOf(draw, `call000${question}${i}`),
      )
      answer(draw.integer(4) === 0 ? textOf(draw, `aside${question}`) : '', calls)
      for (const { id } of calls) messages.push({ role: 'tool', content: textOf(draw, 'result'), tool_call_id: id })
    }
    answer(textOf(draw, `answer${question}`))
  }
  return { messages, ...(hasTools && { tools: TOOLS }) }
}
