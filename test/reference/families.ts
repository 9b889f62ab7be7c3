export interface Family {
  /** Keys of config.json beside the sizes, spelled as in the released checkpoints. */
  config: Record<string, unknown>
  /** Its chat template: a file that trl ships, or a repository on the Hub. */
  template: string
  /** Ends an answer. */
  eos: string
  /** Settings that llama.cpp does not apply. */
  lostInLlamaCpp?: string
}

const ramp = (step: number): number[] => Array.from({ length: 24 }, (_, i) => 1 + step * i)
const llama3 = { factor: 8, low_freq_factor: 1, high_freq_factor: 4, original_max_position_embeddings: 64 }
const qwen = { template: 'qwen2_5', eos: '<|im_end|>' }
const gemma = { template: 'gemma3', eos: '<end_of_turn>' }

/** Windows are shorter than the test's sequences. */
export const families: Record<string, Family> = {
  'Llama 3.2': {
    config: {
      model_type: 'llama',
      max_position_embeddings: 131_072,
      rope_theta: 5e5,
      rope_scaling: { rope_type: 'llama3', ...llama3 },
    },
    template: 'llama3_2',
    eos: '<|eot_id|>',
  },
  'Qwen2.5': {
    ...qwen,
    config: {
      model_type: 'qwen2',
      rope_theta: 1e6,
      sliding_window: 8,
      max_window_layers: 1,
      tie_word_embeddings: true,
    },
  },
  'Qwen2.5 with YaRN': {
    ...qwen,
    config: { model_type: 'qwen2', rope_scaling: { type: 'yarn', factor: 4, original_max_position_embeddings: 256 } },
  },
  Qwen3: {
    ...qwen,
    config: { model_type: 'qwen3', head_dim: 32 },
    template: 'qwen3',
  },
  'Mistral 7B': {
    config: { model_type: 'mistral', sliding_window: 8 },
    template: 'mistral',
    eos: '</s>',
    lostInLlamaCpp: 'window',
  },
  'Mistral NeMo': {
    config: { model_type: 'mistral', sliding_window: null, head_dim: 32 },
    template: 'mistral_v2',
    eos: '</s>',
  },
  'Gemma 3': {
    ...gemma,
    config: {
      model_type: 'gemma3_text',
      num_hidden_layers: 6,
      head_dim: 32,
      query_pre_attn_scalar: 32,
      sliding_window: 8,
      rope_scaling: { rope_type: 'linear', factor: 8 },
    },
  },
  'Gemma 3 with another scale': {
    ...gemma,
    config: {
      model_type: 'gemma3_text',
      head_dim: 16,
      query_pre_attn_scalar: 24,
      sliding_window: 8,
      sliding_window_pattern: 2,
      rope_local_base_freq: 500,
    },
    lostInLlamaCpp: 'queryScalar',
  },
  'Phi-3': {
    config: { model_type: 'phi3', sliding_window: 7 },
    template: 'phi3',
    eos: '<|end|>',
    lostInLlamaCpp: 'window',
  },
  'Phi-4-mini': {
    config: {
      model_type: 'phi3',
      hidden_size: 128,
      num_attention_heads: 2,
      num_key_value_heads: 1,
      partial_rotary_factor: 0.75,
      sliding_window: 262_144,
      max_position_embeddings: 131_072,
      original_max_position_embeddings: 512,
      rope_scaling: { type: 'longrope', short_factor: ramp(0.1), long_factor: ramp(2) },
    },
    template: 'phi4_mini',
    eos: '<|end|>',
  },
  SmolLM3: {
    config: { model_type: 'smollm3', num_hidden_layers: 4 },
    template: 'HuggingFaceTB/SmolLM3-3B',
    eos: '<|im_end|>',
  },
  'OLMo 2': { config: { model_type: 'olmo2' }, template: 'allenai/OLMo-2-0425-1B-Instruct', eos: '<|endoftext|>' },
}
