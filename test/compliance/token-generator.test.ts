import { CachedGenerator } from '../../src/compute/decoder/cached-generator.ts'
import { Decoder } from '../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../src/compute/decoder/network-of.ts'
import { WorkerGenerator } from '../../src/compute/decoder/worker-generator.ts'
import { onnxEngine } from '../../src/compute/engine/onnx-engine.ts'
import { WindowGenerator } from '../../src/compute/generate/window-generator.ts'
import type { ModelConfig } from '../../src/compute/models/registry.ts'
import { NewestParameters } from '../../src/run/model/newest-parameters.ts'
import { randomLanguageModel } from '../support/random-language-model.ts'
import { tokenGeneratorSuite } from './token-generator.ts'

const settings: ModelConfig = { kind: 'gpt', layers: 2, width: 32, heads: 4, context: 160 }
const symbols = 45
const { model, memory } = await randomLanguageModel(settings, 50)
const decoder = { network: networkOf(settings, 50)!, memory, sequences: 2 }

const cached = async () => new CachedGenerator(await Decoder.open(decoder), symbols)
tokenGeneratorSuite('cached', cached)
tokenGeneratorSuite('worker', () => WorkerGenerator.open({ decoder, symbols }))
tokenGeneratorSuite('window', async () => {
  const inputs = [{ name: 'inputs', shape: [1, 160], dtype: 'int32' }] as const
  const graph = await onnxEngine().compileInference((own, batch) => model.logits(own, batch.inputs!), inputs, memory)
  return new WindowGenerator(graph, { context: 160, symbols })
})
tokenGeneratorSuite('newest parameters', async () => {
  return new NewestParameters({ generator: await cached(), read: async () => {} })
})
