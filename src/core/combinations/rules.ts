import type { ErrorCode } from '../errors.ts'
import { algorithmsWith } from './algorithms.ts'
import { FEATURES, type Feature } from './features.ts'

/** None of the features in `any` works with one in `with`. */
export interface Rule {
  any: readonly Feature[]
  with: readonly Feature[]
  /** The explanation in docs/reference/combinations.md. */
  reason: string
  /**
   * Names the key of run.yaml that is refused, if both features are set there. `message` then says what that key is
   * expected to be.
   */
  key?(one: Feature): string
  /** The error's code. `--backend auto` goes on to the next backend after `BACKEND_UNAVAILABLE`. @default `USAGE` */
  code?: ErrorCode
  /**
   * Words the error for the two features that conflict.
   * @param details the error's details, which the message may quote
   */
  message(one: Feature, other: Feature, details: Readonly<Record<string, unknown>>): string
}

const SHARDWISE = algorithmsWith('shardwise')

/**
 * The one place that decides which features combine. Of several broken rules, the first is reported. A rule takes effect where a
 * caller of `conflictsOf` or `requireCombinable` knows both of its features.
 */
export const RULES: readonly Rule[] = [
  {
    any: ['experts', 'copies', 'stages', 'slices'],
    with: ['wholeAveraging'],
    reason: 'These algorithms need peers that train the same parameters.',
    key: () => 'averaging.algorithm',
    message: one =>
      `one that averages each ${one === 'stages' || one === 'slices' ? `of the ${one}` : 'expert'} among its own hosts: ${SHARDWISE}`,
  },
  {
    any: ['stages', 'slices', 'teacher'],
    with: ['external'],
    reason: "The user's program computes the whole model.",
    key: one => one,
    message: () => 'left out, as PyTorch or another external trainer computes the whole model',
  },
  {
    any: ['cpuShare'],
    with: ['stages', 'slices'],
    reason: 'A stage or slice computes on demand, so throttling it would stall its callers.',
    message: (_, other) => `Expected --threads instead of --cpu-share, as the model is cut into ${other}`,
  },
  {
    any: ['feedback'],
    with: ['sgd'],
    reason: 'A feedback step is sized by the learning rate, which means something else for SGD.',
    key: () => 'optimizer.kind',
    message: () => 'muon or adamw, as the model has `feedback`',
  },
  {
    any: ['stages', 'slices'],
    with: ['experts', 'mixture', 'classifier', 'module'],
    reason: 'Only a dense `gpt` or `llama` can be split.',
    key: one => one,
    message: one => `left out, as only a \`gpt\` or \`llama\` without \`experts\` can be cut into ${one}`,
  },
  {
    any: ['stages', 'slices'],
    with: ['promptTuning'],
    reason: 'Only the embedding would have anything to train.',
    key: one => one,
    message: () => 'left out, as prompt tuning needs the whole base on each peer',
  },
  {
    any: ['siteExperts'],
    with: ['stages', 'promptTuning'],
    reason: "A site's expert is a LoRA in all blocks, which only that site may compute.",
    key: () => 'model.expert',
    message: (_, other) =>
      `left out with ${FEATURES[other].by}, as a site's expert needs LoRA on the whole base at that site`,
  },
  {
    any: ['external'],
    with: ['promptTuning'],
    reason: "Of PEFT's adapters, only LoRA is matched with the built-in one.",
    message: () => 'This run uses prompt tuning, which an external trainer cannot join: use `murmur join`',
  },
  {
    any: ['slices'],
    with: ['lora'],
    reason: 'A base is split between its blocks.',
    key: () => 'slices',
    message: () => 'left out, as a `base` can only be cut into `stages`',
  },
  {
    any: ['slices'],
    with: ['stages'],
    reason: 'A model is split in one way.',
    key: () => 'slices',
    message: () => 'left out where `stages` is given',
  },
  {
    any: ['teacher'],
    with: ['lora', 'promptTuning', 'experts', 'mixture', 'classifier', 'module', 'stages', 'slices'],
    reason: 'The student is a dense `gpt` or `llama` on one peer.',
    key: () => 'teacher',
    message: () => 'left out, as only a whole `gpt` or `llama` without `experts` can learn from one',
  },
  {
    any: ['quantization'],
    with: ['lora', 'promptTuning', 'experts', 'mixture', 'classifier', 'module', 'external', 'stages', 'slices'],
    reason: 'It rounds a whole dense `gpt` or `llama`, as a GGUF file holds it.',
    key: () => 'quantization',
    message: () => 'left out, as only a whole `gpt` or `llama` without `experts` or a `base` trains with it',
  },
  {
    any: ['quantization'],
    with: ['webgpu', 'browser'],
    reason: 'Weights are rounded in main memory, and these keep them on the device.',
    code: 'BACKEND_UNAVAILABLE',
    message: (_, other) =>
      other === 'browser'
        ? 'This swarm uses quantization-aware training, which browser peers do not support.'
        : 'webgpu does not support quantization-aware training: pass --backend cpu or cuda',
  },
  {
    any: ['slices'],
    with: ['webgpu', 'cuda', 'tensorflow', 'javascript'],
    reason: 'Slices run on the CPU.',
    message: (_, backend) => `Expected --backend cpu for a model in slices, got ${backend}`,
  },
  {
    any: ['stages'],
    with: ['tensorflow', 'javascript'],
    reason: 'These backends cannot pause between the forward and the backward pass.',
    message: (_, backend) => `Expected --backend cpu, webgpu, cuda or pytorch for a model in stages, got ${backend}`,
  },
  {
    any: ['promptTuning', 'teacher', 'slices'],
    with: ['pytorch'],
    reason: 'This backend trains only LoRA.',
    message: feature => `The PyTorch backend trains only LoRA, so it does not work with ${FEATURES[feature].by}`,
  },
  {
    any: ['builtInStages', 'slices'],
    with: ['mixed'],
    reason: 'Built-in backends compute split models in float32.',
    message: () => 'Expected --precision float32 for stages or slices on a built-in backend, got mixed',
  },
  {
    any: ['stages', 'slices'],
    with: ['microBatches'],
    reason: 'The run fixes their micro-batches.',
    message: (_, __, { got }) => `Expected --micro-batches 1 for a model in stages or slices, got ${got}`,
  },
  {
    any: ['mixed'],
    with: ['cpu', 'tensorflow', 'javascript'],
    reason: 'These backends do not compute in float16.',
    message: (_, backend) => `Expected one of the backends webgpu, cuda for mixed precision, got ${backend}`,
  },
  {
    any: ['gradientAveraging'],
    with: ['webgpu'],
    reason: 'This backend keeps gradients on the device.',
    code: 'BACKEND_UNAVAILABLE',
    message: () => 'webgpu keeps gradients on the device, where all-reduce cannot reach them: pass another --backend',
  },
  {
    any: ['someExperts'],
    with: ['webgpu'],
    reason: 'This backend updates all parameters.',
    code: 'BACKEND_UNAVAILABLE',
    message: () =>
      'webgpu trains all experts of a model that chooses them for each token: pass --host all, or another --backend',
  },
  {
    any: ['examples'],
    with: ['experts', 'mixture', 'denseStages', 'slices', 'module'],
    reason: 'These need windows of one length in which every token counts.',
    message: (_, other) =>
      `Examples and conversations cannot be trained with ${FEATURES[other].by}: leave that out, or train on plain text`,
  },
  {
    any: ['examples'],
    with: ['webgpu'],
    reason: 'Unless it fine-tunes a base, this backend compiles a step for one sequence length.',
    code: 'BACKEND_UNAVAILABLE',
    message: () => 'webgpu cannot train on examples, whose lengths differ: pass --backend cpu or cuda',
  },
  {
    any: ['privacy'],
    with: ['stages', 'slices', 'experts'],
    reason: 'Activations and routing reveal data that no noise covers.',
    message: (_, form) =>
      `--privacy: expected a model that this peer trains as a whole, got one in ${form}, whose hosts learn more of the data`,
  },
  {
    any: ['privacy'],
    with: ['mixed'],
    reason: 'Per-example gradients are clipped in float32.',
    message: () => '--privacy: expected --precision float32, got mixed',
  },
  {
    any: ['privacy'],
    with: ['statistics'],
    reason: 'No noise covers the statistics.',
    message: (_, __, { statistic }) =>
      `--privacy: expected a model without statistics of its batches, got one that keeps ${statistic}`,
  },
  {
    any: ['privacy'],
    with: ['webgpu', 'tensorflow', 'javascript'],
    reason: 'These backends give no per-example gradients.',
    code: 'BACKEND_UNAVAILABLE',
    message: (_, backend) =>
      `--privacy needs the gradient of each example, which ${backend} does not give: pass --backend cpu`,
  },
  {
    any: ['browser'],
    with: ['module', 'external'],
    reason: 'Browsers do not run custom code.',
    message: () => 'This run trains a custom model, which browsers cannot run: use murmur join instead.',
  },
  {
    any: ['browser'],
    with: ['images', 'classifier'],
    reason: 'Browsers train only on text.',
    message: () => 'This swarm trains on images, and browsers can train only on text: use murmur join instead.',
  },
  {
    any: ['browser'],
    with: ['stages', 'slices'],
    reason: 'A browser holds the whole model.',
    message: () =>
      'This model is split across several computers, which browsers do not support: use murmur join instead.',
  },
  {
    any: ['browser'],
    with: ['experts', 'mixture'],
    reason: 'Browsers do not host experts.',
    message: () => 'This model consists of experts, which browsers cannot host: use murmur join instead.',
  },
  {
    any: ['browser'],
    with: ['lora', 'promptTuning', 'teacher'],
    reason: 'Browsers do not load a base or teacher.',
    message: () => 'This run needs a base or teacher model, which browsers cannot load: use murmur join instead.',
  },
  {
    any: ['browser'],
    with: ['secure'],
    reason: 'Browsers do not implement the masking.',
    message: () => 'This run uses secure aggregation, which browsers do not support: use murmur join instead.',
  },
  {
    any: ['browser'],
    with: ['powerSgd'],
    reason: 'Browsers do not implement its sums.',
    message: () => 'This run uses PowerSGD, which browsers do not support: use murmur join instead.',
  },
]
