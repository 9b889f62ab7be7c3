import { join } from 'node:path'
import { openForUse } from '../../src/run/checkpoint/open-checkpoint.ts'
import { folderWith } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { PYTORCH_ON_CPU, withPython } from '../support/references.ts'
import { relativeError } from '../support/relative-error.ts'
import { siteFiles } from '../support/site-experts.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

Object.assign(process.env, PYTORCH_ON_CPU, { XDG_CACHE_HOME: folderWith({}) })

withPython('PyTorch trains an expert as the engine does, and serves several adapters by name', async t => {
  const [base, root] = [await tinyModelFolder(t, { layers: 1, headScale: 4 }), folderWith({})]
  const train = async (name: string, answer: string, backend: string, ...settings: string[]) => {
    const { data, validation } = siteFiles(answer)
    const flags = ['--base', base, '--data', ...data, '--validation', ...validation, '-d', join(root, name)]
    const steps = ['--steps', '30', '--learning-rate', '0.003', '--backend', backend, '--threads', '1']
    await murmurInProcess('train', ...flags, ...steps, ...settings.flatMap(each => ['--set', each])).ended
    return await openForUse(join(root, name, 'checkpoints'), () => {}, { audience: 'home' })
  }
  const ours = await train('engine', 'cat', 'cpu', 'adapter.rank=2', 'adapter.expert=true')
  const theirs = await train('north', 'cat', 'pytorch', 'adapter.rank=2', 'adapter.expert=true')
  t.true(relativeError(theirs.state.parameters, ours.state.parameters) < 0.01)
  t.true(relativeError(theirs.expert!, ours.expert!) < 0.01)

  // This adapter has another rank, and fewer layers.
  await train('south', 'dog', 'cpu', 'name=south', 'adapter.rank=3', 'adapter.targets=[v_proj, down_proj]')
  const answers = async (backend: string): Promise<string[]> => {
    const adapters = ['north', 'south'].flatMap(name => ['--adapter', join(root, name)])
    const flags = ['--port', '0', '--weights', 'float32', '--backend', backend, '--threads', '1']
    const server = murmurInProcess('serve', base, ...adapters, ...flags)
    const url = await server.printed(/http:\/\/127\.0\.0\.1:\d+/)
    const ask = async (model?: string): Promise<string> => {
      const messages = [{ role: 'user', content: 'box 31' }]
      const body = JSON.stringify({ model, messages, temperature: 0, max_tokens: 8 })
      const reply = await fetch(`${url}/v1/chat/completions`, { method: 'POST', body })
      return JSON.parse(await reply.text()).choices[0].message.content.trim()
    }
    // Requests at the same time take turns token by token.
    return await Promise.all(['north', 'south', undefined, 'north'].map(ask)).finally(() => server.stop())
  }
  const expected = await answers('cpu')
  t.like(expected, ['cat', 'dog'])
  t.deepEqual(await answers('pytorch'), expected)
})
