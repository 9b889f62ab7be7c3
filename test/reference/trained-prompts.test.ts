import { join } from 'node:path'
import type { ChatOptions, ChatTemplate, TemplateMessage, Tool } from '../../src/compute/data/chat/chat-template.ts'
import { jinjaChat } from '../../src/compute/data/chat/jinja-chat.ts'
import { asInLlamaCpp } from '../../src/compute/data/chat/template-defaults.ts'
import { HARMONY } from '../../src/compute/data/chat/text-format.ts'
import { KEEP_OWN_CALLS, renderChat, supportOf } from '../../src/compute/data/chat/tool-chat.ts'
import { answersOf } from '../../src/compute/data/examples/answers.ts'
import { ConversationEncoder } from '../../src/compute/data/examples/encode-conversation.ts'
import type { PromptTraits } from '../../src/compute/data/examples/site-prompt.ts'
import { byteTokenizer as tokenizer } from '../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { ollamaModelfile } from '../../src/pretrained/gguf/ollama-modelfile.ts'
import { promptWarning, trainedChat } from '../../src/run/adapters/trained-chat.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { llamaServer } from '../support/llama-server.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { runPython, withLlamaCpp, withPython } from '../support/references.ts'
import { trainOnTemplate } from '../support/train-on-template.ts'

const TOKENS = { bos_token: '<s>', eos_token: '</s>' }
const SYSTEM = { role: 'system', content: 'Name the team.' } as const
const QUESTION = { role: 'user', content: 'Charged twice' } as const
const ANSWER = 'billing'
const parameters = { type: 'object', properties: { to: { type: 'string', description: 'Team' } }, required: ['to'] }
const tools: Tool[] = [{ type: 'function', function: { name: 'route', description: 'Routes.', parameters } }]
const inParts = ({ role, content }: TemplateMessage): object => ({ role, content: [{ type: 'text', text: content }] })

const PLAIN: PromptTraits = { variables: {}, hasReasoning: false, hasTools: false }
const WITH_TOOLS: PromptTraits = { variables: { enable_thinking: false }, hasReasoning: false, hasTools: true }

/** These read only content parts, or use Jinja that our engine lacks. Training on them ends with an error. */
const UNREAD = /^(deepseekv4_1|idefics|llava_next|muse_spark|smolvlm$)/

function renders(chat: ChatTemplate, messages: readonly TemplateMessage[]): boolean {
  try {
    return chat(messages).includes(QUESTION.content)
  } catch {
    return false
  }
}

function readable(jinja: string): ChatTemplate | undefined {
  try {
    return [jinjaChat(jinja, TOKENS)].find(chat => renders(chat, [QUESTION]))
  } catch {
    return undefined
  }
}

/** The prompt and the answer of one example, from the tokens that are trained. */
async function learned(
  { source: template }: ChatTemplate,
  system: readonly TemplateMessage[],
  options: ChatOptions,
): Promise<[string, string]> {
  const encoder = await ConversationEncoder.open(tokenizer, { template, begins: [], ends: [] })
  const turns = [...system, QUESTION, { role: 'assistant', content: ANSWER } as const]
  const marked = turns.map(turn => ({ ...turn, isTrained: turn.role === 'assistant' }))
  const { prompt, answer } = answersOf(encoder.encode(marked, 1e5, options).sequences[0]!)[0]!
  return [tokenizer.decode(prompt), tokenizer.decode(answer)]
}

withPython('with each published template, a plain request gets the trained prompt', async t => {
  const templates = await runPython<Record<string, string>>('published_templates.py', null)
  const specification = parseSpecification('{}')
  const requests: object[] = []
  const checks: ((prompts: (string | null)[]) => void)[] = []
  const faults: string[] = []
  const expect = (holds: boolean, fault: string): void => void (holds || faults.push(fault))
  const ask = (chat: ChatTemplate, conversation: readonly object[], more: object = {}): number =>
    requests.push({ chat_template: chat.source!.jinja, conversation, ...more }) - 1
  const unread: string[] = []

  for (const [name, jinja] of Object.entries(templates)) {
    if (jinja.includes(HARMONY)) continue
    const base = readable(jinja)
    if (!base) {
      unread.push(name)
      continue
    }
    const system = renders(base, [SYSTEM, QUESTION]) ? [SYSTEM] : []
    const hasOwnCalls = !supportOf(jinjaChat(KEEP_OWN_CALLS + jinja, TOKENS)).syntax
    for (const promptTraits of [PLAIN, { ...WITH_TOOLS, hasOwnCalls }]) {
      const label = `${name}${promptTraits.hasTools ? ' with tools' : ''}`
      const model = { tokenizer, begins: [], ends: [], chat: base }
      const chat = trainedChat(model, specification, { systemMessage: system[0]?.content, promptTraits })
      const offered = promptTraits.hasTools ? { tools } : {}
      const [prompt, answer] = await learned(base, system, { ...offered, variables: promptTraits.variables })
      const served = renderChat(chat, [QUESTION], offered)
      expect(served.startsWith(prompt) && (prompt + answer).startsWith(served), `${label}: served prompt`)
      expect(!/<\/?think>/.test((prompt + answer).slice(served.length)), `${label}: think tags`)
      for (const render of [chat, asInLlamaCpp(chat)]) {
        const warning = promptWarning(label, chat, render)
        expect(!warning, `${warning?.message}`)
      }
      const exported = [ask(chat, [QUESTION], offered), ask(chat, [{ ...SYSTEM, content: ' ' }, QUESTION], offered)]
      checks.push(prompts =>
        expect(
          exported.every(i => prompts[i] === served),
          `${label}: transformers`,
        ),
      )
      const [basesParts, parts] = [base, chat].map(each => ask(each, [...system, QUESTION].map(inParts), { tools }))
      checks.push(prompts => expect(prompts[basesParts!] === null || prompts[parts!] !== null, `${label}: parts`))
      if (promptTraits.hasTools) continue

      // Both requests override all defaults, so nothing of the run is left in them.
      const given = { enable_thinking: true, ...(supportOf(base).hasSyntax && { tools }) }
      const [before, after] = [base, chat].map(each => ask(each, [...system, QUESTION], given))
      checks.push(prompts => expect(prompts[before!] === prompts[after!], `${label}: the base's own syntax`))

      const ollama = ollamaModelfile('out.gguf', { ...model, chat })
      expect(ollama?.chat([QUESTION]) === served && !promptWarning(label, chat, ollama.chat), `${label}: Modelfile`)
    }
  }
  const prompts = await runPython<(string | null)[]>('published_templates.py', requests)
  for (const check of checks) check(prompts)
  t.deepEqual(faults, [])
  t.deepEqual(
    unread,
    Object.keys(templates).filter(name => UNREAD.test(name)),
  )
})

withLlamaCpp("llama.cpp's own variables do not displace the trained ones", async t => {
  const templates = await runPython<Record<string, string>>('published_templates.py', null)
  const cases = [
    ['qwen3', { enable_thinking: 1 }, /assistant\n$/],
    ['llama3_1', { date_string: '1 May 2020' }, /1 May 2020/],
  ] as const
  for (const [name, variables, changed] of cases) {
    const { folder, run, chat } = await trainOnTemplate(templates[name]!, { system: SYSTEM.content })
    const gguf = join(folder, 'out.gguf')
    t.notRegex((await murmurInProcess('export', run, '--gguf', gguf).ended).stderr, /prompts/)
    const url = await llamaServer(t, gguf)
    const prompt = async (request: object): Promise<string> => {
      const body = JSON.stringify({ messages: [QUESTION], ...request })
      const response = await fetch(`${url}/apply-template`, { method: 'POST', body })
      return ((await response.json()) as { prompt: string }).prompt
    }
    t.is(await prompt({}), chat([QUESTION]), name)
    t.is(await prompt({ messages: [{ role: 'system', content: '' }, QUESTION] }), chat([QUESTION]), name)
    t.regex(await prompt({ chat_template_kwargs: variables }), changed)
  }
})
