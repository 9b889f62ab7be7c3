import { globSync } from 'node:fs'
import { join } from 'node:path'

/** These train or compute for five seconds of processor time or more, so `npm run test:slow` runs them. */
const LONG = [
  'test/compliance/{backend,models,page-transport}',
  'test/unit/{cli/hub-data,tasks/shrink/{quantize-model,retrain-model,make-family}}',
  'test/unit/compute/{blockwise/blockwise-graph,models/causal-attention,pipeline/staged-training}',
  'test/unit/compute/{decoder/large-memory,grammar/constrained-decoding,replica/example-graph}',
  'test/unit/tasks/{bench/benchmark-{exchange,parts},doctor/backends}',
  'test/unit/compute/{data/personal/personal-data,data/tokenizers/token-set,engine/fusion/fused-session,pytorch/backend-choice}',
  'test/unit/compute/{slices/sliced-training,trainer/{distillation,site-expert}}',
  'test/unit/exchange/{rounds/mean-of-changes,sparse/{fine-tuning,shares}}',
  'test/unit/experiment/{plan/simulate-pipeline,run-experiment,simulation/{mixture,parts,simulate}}',
  'test/unit/peer/{algorithms,experts,site-experts,training/limits/pauses,stages}',
  'test/unit/network/libp2p/bootstrap-main',
  'test/unit/peer/{hosts,own-averager,shards/copies/{expert-copies,feedback,mixture-hosting}}',
  'test/unit/pretrained/converted-weights',
  'test/unit/run/checkpoint/inherit-local-state',
  'test/unit/serve/{applications,generate}',
]

const find = (patterns: readonly string[]): string[] =>
  globSync(
    patterns.map(pattern => `${pattern}.test.ts`),
    { cwd: join(import.meta.dirname, '../..') },
  ).map(file => file.replaceAll('\\', '/'))

const long = new Set(find(LONG))

/** `npm test` needs no network, Python or browser. That rules out WebGPU, whose software driver comes with Chromium. */
export const quickFiles: readonly string[] = find([
  'test/{unit,compliance}/**/*',
  'test/docs/{guides,links,syntax}',
  'test/e2e/swarm',
]).filter(file => !long.has(file) && !file.includes('webgpu'))
