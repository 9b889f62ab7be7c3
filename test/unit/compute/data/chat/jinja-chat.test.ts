import test from 'ava'
import { jinjaChat } from '../../../../../src/compute/data/chat/jinja-chat.ts'

const template = `{{ bos_token }}{% for message in messages %}
    {%- if message['role'] == 'system' %}{{ raise_exception('No system messages') }}{% endif %}
<|{{ message['role'] }}|>{{ message['content'] | trim }}{{ eos_token }}
{% endfor %}
{% if add_generation_prompt %}<|assistant|>{% endif %}`

test('renders a conversation up to the beginning of the answer', t => {
  const chat = jinjaChat(template, { bos_token: '<s>', eos_token: '</s>' })
  t.is(chat([{ role: 'user', content: ' Hi\n' }]), '<s><|user|>Hi</s>\n<|assistant|>')
})

test('values, `strip` and the variables of a loop behave as in Python', t => {
  const variables = { on: true, list: [null, "it's", { a: 1.5 }] }
  for (const [jinja, expected] of [
    ['{{ on }} {{ on | string }} {{ none }} {{ "=" ~ list }}', `True True None =[None, "it's", {'a': 1.5}]`],
    ["{{ '\\n a \\n'.strip('\\n') }}", ' a '],
    ['{% for i in [1, 2] %}{% if i == 1 %}{% set x = i %}{% endif %}({{ x }}){% endfor %}', '(1)()'],
    ["{{ ['a', 'b', 'b'] | reject('in', ['a']) | unique(case_sensitive=true) | join }}", 'b'],
  ] as const)
    t.is(jinjaChat(jinja, {})([], { variables }), expected)
})

test('says why a template refuses a conversation', t => {
  const chat = jinjaChat(template, {})
  const refused = t.throws(() => chat([{ role: 'system', content: 'Be kind' }]), { code: 'USAGE' })
  t.regex(refused!.message, /refuses the conversation: No system messages/)
})

test('a template that never ends is stopped', t => {
  const digits = '[0, 1, 2, 3, 4, 5, 6, 7, 8, 9]'
  const loops = Array.from({ length: 12 }, (_, i) => `{% for i${i} in ${digits} %}`).join('')
  const chat = jinjaChat(loops + '{% endfor %}'.repeat(12), {})
  t.throws(() => chat([{ role: 'user', content: 'Hello' }]), { code: 'USAGE', message: /timed out/ })
})
