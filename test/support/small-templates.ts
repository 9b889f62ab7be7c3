import type { TextFormat } from '../../src/compute/data/chat/text-format.ts'

/** A chat template that writes `u:question$a:answer$`, with some of its parts replaced. */
export const templateWith = ({
  question = 'u:{{ m.content }}$',
  answer = '{{ m.content }}',
  end = '$',
  opening = '',
}: Partial<Record<'question' | 'answer' | 'end' | 'opening', string>>): string =>
  `{% for m in messages %}{% if m.role == 'assistant' %}a:${answer}${end}{% else %}${question}{% endif %}{% endfor %}{% if add_generation_prompt %}a:${opening}{% endif %}`

/** In this template, as in Qwen3.5's, thinking is off by default, and only the last answer has a thought. */
export const SWITCHED = templateWith({
  answer: '{% if loop.last %}<think>{{ m.reasoning_content }}</think>{% endif %}{{ m.content }}',
  opening: '<think>{% if not enable_thinking %}</think>{% endif %}',
})

/** Has a syntax of tool calls that murmur's server cannot parse, and no place for text beside them. */
export const OWN_CALLS = `{% if tools %}[{{ tools[0].function.description }}]{% endif %}${templateWith({
  answer: `{% for call in m.tool_calls or [] %}{{ call.function.name }}({% for key, value in call.function.arguments | items %}{{ key }}={{ '|' ~ value if value is string else value }} {% endfor %}){% else %}{{ m.content }}{% endfor %}`,
})}`

/** For byte tokens, of which `#` and `$` end an answer. */
export const formatOf = (jinja: string): TextFormat => ({ template: { jinja }, begins: [], ends: [35, 36] })
