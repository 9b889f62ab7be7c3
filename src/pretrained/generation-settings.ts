/**
 * The keys of transformers' generation_config.json with their values. Whole floats are tagged: see config-floats.ts.
 */
export type GenerationSettings = Readonly<Record<string, unknown>>

/** The keys that change what transformers generates, besides the special tokens. The others choose caches, compilers and code. */
const KEYS = `do_sample temperature top_k top_p min_p top_h typical_p epsilon_cutoff eta_cutoff
  repetition_penalty encoder_repetition_penalty no_repeat_ngram_size encoder_no_repeat_ngram_size
  max_length max_new_tokens min_length min_new_tokens max_time stop_strings exponential_decay_length_penalty
  num_beams num_beam_groups num_return_sequences early_stopping length_penalty diversity_penalty penalty_alpha dola_layers
  bad_words_ids force_words_ids suppress_tokens begin_suppress_tokens sequence_bias forced_bos_token_id forced_eos_token_id
  renormalize_logits remove_invalid_values token_healing guidance_scale watermarking_config`.split(/\s+/)

/**
 * Picks the generation settings that exports hand on from a file's values, in a fixed order. Empty if there are none.
 */
export function generationOf(values: Readonly<Record<string, unknown>>): { generation?: GenerationSettings } {
  const found = KEYS.flatMap(key => ((values[key] ?? undefined) === undefined ? [] : [[key, values[key]]]))
  return found.length > 0 ? { generation: Object.fromEntries(found) } : {}
}
