/**
 * The features that do not combine with all others, each with its name in docs/reference/combinations.md and the
 * setting or flag that selects it.
 */
export const FEATURES = {
  lora: { name: 'LoRA', by: '`base` with `adapter`' },
  promptTuning: { name: 'Prompt tuning', by: '`adapter.virtualTokens`' },
  siteExperts: { name: 'An expert at each site', by: '`adapter.expert`' },
  examples: { name: 'Examples and conversations', by: 'JSONL, JSON or CSV files with prompts and answers' },
  teacher: { name: 'Distillation', by: '`teacher`' },
  quantization: { name: 'Quantization-aware training', by: '`quantization`' },
  experts: { name: 'Sequence experts', by: '`model.experts` of a `gpt`' },
  mixture: { name: 'Token mixture', by: '`model.experts` with `route: token`' },
  copies: { name: 'Expert copies', by: 'the default of a token mixture' },
  someExperts: { name: 'Training only some experts', by: 'the default with expert copies' },
  feedback: { name: 'Expert feedback', by: 'the default with expert copies, except under SGD' },
  stages: { name: 'Pipeline parallelism', by: '`stages`' },
  builtInStages: { name: 'Pipeline parallelism without PyTorch', by: '`stages` on a built-in backend' },
  denseStages: { name: 'Pipeline parallelism without LoRA', by: '`stages` without a `base`' },
  slices: { name: 'Tensor parallelism', by: '`slices`' },
  classifier: { name: 'Image classifier', by: '`mlp`, `cnn`' },
  module: { name: 'Custom model', by: '`model.module`' },
  external: { name: 'External trainer', by: '`murmur_mesh` in Python' },
  statistics: { name: 'Batch statistics', by: 'batch normalisation in a custom model' },
  images: { name: 'Images', by: '`data.kind: images`' },
  sgd: { name: 'SGD', by: '`optimizer.kind: sgd`' },
  wholeAveraging: {
    name: 'Whole-model averaging',
    by: '`parameter-server`, and the synchronous algorithms but `local-sgd`',
  },
  gradientAveraging: { name: 'Gradient averaging', by: '`all-reduce`' },
  powerSgd: { name: 'PowerSGD', by: '`averaging.compressor: powersgd`, a kind of gradient averaging' },
  secure: { name: 'Secure aggregation', by: '`--secure` or `averaging.secure`, a kind of whole-model averaging' },
  privacy: { name: 'Differential privacy', by: '`--privacy`' },
  browser: { name: 'Browser peers', by: '`--web`' },
  cpu: { name: 'CPU', by: '`--backend cpu`' },
  webgpu: { name: 'WebGPU', by: '`--backend webgpu`' },
  cuda: { name: 'CUDA', by: '`--backend cuda`' },
  tensorflow: { name: 'Eager TensorFlow', by: '`--backend tensorflow`' },
  javascript: { name: 'Eager JavaScript', by: '`--backend javascript`' },
  pytorch: { name: 'PyTorch backend', by: '`--backend pytorch`' },
  mixed: { name: 'Mixed precision', by: '`--precision mixed`' },
  microBatches: { name: 'Gradient accumulation', by: '`--micro-batches`' },
  cpuShare: { name: 'Processor limit', by: '`--cpu-share`' },
} as const

export type Feature = keyof typeof FEATURES

/** The features in use, as far as a caller knows. */
export type Features = Partial<Record<Feature, boolean>>
