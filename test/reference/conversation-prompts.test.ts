import type { TemplateMessage } from '../../src/compute/data/chat/chat-template.ts'
import { jinjaChat } from '../../src/compute/data/chat/jinja-chat.ts'
import { type Answer, answersOf } from '../../src/compute/data/examples/answers.ts'
import { ExampleSet } from '../../src/compute/data/examples/example-set.ts'
import { findTextFiles } from '../../src/compute/data/text-input.ts'
import { parseTokenizer } from '../../src/compute/data/tokenizers/parse-tokenizer.ts'
import { isErrorCode, messageOf } from '../../src/core/errors.ts'
import { scoredChat, trainedChat } from '../../src/run/adapters/trained-chat.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { dataInit, fileWith, jsonl } from '../support/data-files.ts'
import { drawnConversation, WORDS } from '../support/drawn-conversations.ts'
import { runPython, withPython } from '../support/references.ts'

/** How many conversations each template gets. Eight have every combination of reasoning, tools and a system message. */
const DRAWS = Number(process.env.MURMUR_TEST_CONVERSATIONS ?? 1)

const TOKENS = { bos_token: '<s>', eos_token: '</s>' }

/** The end tokens of all these models. GLM's begin the next message. */
const ENDS = [
  ...['</s>', '<|im_end|>', '<|eot_id|>', '<|end|>', '<|eot|>', '<end_of_turn>', '<turn|>', '<|tool_response>'],
  ...['<｜end▁of▁sentence｜>', '<|END_OF_TURN_TOKEN|>', '</assistant>', '<|content_model_end_sampling|>'],
  ...['<end_of_utterance>', '<|user|>', '<|observation|>'],
]

/** These have Harmony's channels, read only content parts, or use Jinja that our engine lacks. */
const REFUSED = /^(gptoss|idefics|llava_next|smolvlm(_training)?$|muse_spark|deepseekv4_1)/

/** These never rewrite a turn, so a conversation must stay one sequence. */
const APPENDING = /^(qwen2_5|phi3|gemma3|smollm2|olmo3_instruct|phi4_mini|qwen3_coder|mistral)$/

/** These have a place for reasoning, and a syntax of their own for tool calls. */
const THINKING = /^(qwen3(_[568].*)?$|gemma4|glm|deepseek_r1|nemotron|olmo3_think|laguna|mistral_medium)/
const CALLING = /^(qwen3|qwen2_5$|gemma4|glm|nemotron|olmo3_instruct|laguna|mistral_medium|llama3_[12]$)/

const THOUGHT_END = /<\/think>|<channel\|>|\[\/THINK\]|<\|eom\|>/

const reasoningOf = ({ content, reasoning_content: apart }: TemplateMessage): string | undefined =>
  apart ?? /<think>\n(.*)\n<\/think>/s.exec(content)?.[1]

withPython("with every template, answers follow transformers' prompts and end as the template ends them", async t => {
  const { templates, tokenizer: json } = await runPython<{ templates: Record<string, string>; tokenizer: string }>(
    'conversation_prompts.py',
    { words: WORDS, ends: ENDS },
  )
  const tokenizer = await parseTokenizer(Buffer.from(json), 'tokenizer.json')
  const ends = ENDS.map(end => tokenizer.encode(end)[0]!)
  const specification = parseSpecification('{}')
  const { cache, directory } = dataInit('')

  const faults = new Set<string>()
  const sources: string[] = []
  const requests: object[] = []
  const checks: ((tokens: (number[] | null)[]) => void)[] = []
  const refused = new Set<string>()

  async function compare(name: string, jinja: string, seed: number, hasAsides = true): Promise<void> {
    const expect = (holds: unknown, fault: string): void => void (holds || faults.add(`${name}, ${seed}: ${fault}`))
    const { messages, tools } = drawnConversation(seed)
    if (!hasAsides) for (const message of messages) if (message.tool_calls) message.content = ''
    const ask = (source: string, count: number, more: object): number => {
      const template = sources.includes(source) ? sources.indexOf(source) : sources.push(source) - 1
      return requests.push({ template, conversation: messages.slice(0, count), tools, ...more }) - 1
    }
    const { files } = await findTextFiles({ paths: [fileWith('a.jsonl', jsonl([{ messages, tools }]))], directory }, {})
    const format = { template: { jinja, ...TOKENS }, begins: [], ends }
    let set: ExampleSet
    try {
      set = await ExampleSet.open(files, { tokenizer, format, settings: {}, cache }, Infinity)
    } catch (error) {
      const isNamed = isErrorCode(error, 'USAGE') || isErrorCode(error, 'DATA_INVALID')
      expect(isNamed && /chat (template|format)/.test(messageOf(error)), `fails with ${error}`)
      if (REFUSED.test(name)) return void refused.add(name)
      if (hasAsides && messageOf(error).endsWith('remove the text beside the tool calls'))
        return await compare(name, jinja, seed, false)
      const whole = ask(jinja, messages.length, {})
      return void checks.push(tokens => expect(!tokens[whole], `only we refuse it: ${error}`))
    }
    const example = set.at(0)
    set.close()
    const { prompt: site, reasoning: lacksReasoning } = set.notes
    const model = { tokenizer, begins: [], ends, chat: jinjaChat(jinja, TOKENS) }
    const exported = scoredChat(trainedChat(model, specification, { promptTraits: site!.promptTraits })).source!.jinja
    const isBases = !tools || !exported.includes('murmur.messages')
    expect(isBases || !CALLING.test(name), 'the syntax of calls is replaced')
    expect(!lacksReasoning || !THINKING.test(name), 'the reasoning is lost')
    expect(!example.cuts || !APPENDING.test(name), 'several sequences')

    const answers = answersOf(example)
    const places = messages.flatMap(({ role }, i) => (role === 'assistant' ? i : []))
    expect(answers.length === places.length, 'the number of answers')
    const compareAnswer = ({ prompt, answer }: Answer, at: number): void => {
      const text = tokenizer.decode(answer)
      const reasoning = reasoningOf(messages[at]!)
      expect(!reasoning || lacksReasoning || text.includes(reasoning), `answer ${at} lacks its reasoning`)
      expect(text.split('</think>').length <= 2, `answer ${at} has two thoughts`)
      expect(answer.findIndex(token => ends.includes(token)) === answer.length - 1, `answer ${at} has no single end`)
      const prompts = [
        ask(exported, at, { add_generation_prompt: true }),
        ...(isBases ? [ask(jinja, at, { add_generation_prompt: true, ...site!.promptTraits!.variables })] : []),
      ]
      // Some templates end a turn only when a further message follows. Not all of them know reasoning in think tags.
      const content = messages[at]!.content.split('</think>').at(-1)!.trim()
      const continued = [...messages, { role: 'user', content: 'Thanks' }].with(at, { ...messages[at]!, content })
      const finished = [1, 2].map(more =>
        ask(exported, 0, { conversation: continued.slice(0, at + more), tokenize: false }),
      )
      checks.push(tokens => {
        for (const theirs of prompts.map(index => tokens[index])) {
          const differs = theirs?.findIndex((token, i) => token !== prompt[i]) ?? 0
          const near = (some: readonly number[] = []) =>
            JSON.stringify(tokenizer.decode(some.slice(differs, differs + 12)))
          expect(`${theirs}` === `${prompt}`, `prompt ${at} has ${near(prompt)}, not ${near(theirs ?? undefined)}`)
        }
        // A finished conversation may lack the thought.
        const said =
          content && text.includes(content)
            ? text.slice(text.indexOf(content))
            : text.split(THOUGHT_END).at(-1)!.trimStart()
        const isTemplates = finished.some(index => `${tokens[index]}`.includes(said))
        expect(isTemplates, `the template does not write answer ${at} as ${JSON.stringify(said)}`)
      })
    }
    for (const [i, answer] of answers.entries()) compareAnswer(answer, places[i]!)
  }

  // The two draws of a pair differ in all three of their traits.
  // Variants of one template are neighbours in this list, so together they get most combinations even with one draw.
  for (const [i, [name, jinja]] of Object.entries(templates).entries())
    for (let draw = 0; draw < DRAWS; draw++) await compare(name, jinja, 3 * (i * DRAWS + draw))
  const tokens = await runPython<(number[] | null)[]>('conversation_prompts.py', {
    tokenizer: json,
    templates: sources,
    requests,
  })
  for (const check of checks) check(tokens)
  t.log(`${Object.keys(templates).length} templates, ${requests.length} renderings`)
  t.deepEqual([...faults], [])
  t.deepEqual(
    [...refused],
    Object.keys(templates).filter(name => REFUSED.test(name)),
  )
})
