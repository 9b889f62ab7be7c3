import { isDeepStrictEqual } from 'node:util'
import { type TokenizerJson, tokenTexts } from '../../compute/data/tokenizers/tokenizer-json.ts'
import { exportedTemplate, type ModelTokens, type SpecialTokenIds } from '../language-model.ts'
import { configText } from './config-floats.ts'
import { NAMED_TEMPLATES } from './folder-template.ts'
import { type FolderFiles, jsonFile } from './write-files.ts'

/** What a model knows about its tokens beyond its tokenizer.json. */
export type TokenRoles = Omit<ModelTokens, 'tokenizer'>

const specialOf = ({ special, begins, ends }: TokenRoles): SpecialTokenIds =>
  // In a model trained from scratch, one token separates texts, as in GPT-2.
  special ? { ...special, bos: special.bos ?? begins[0], eos: special.eos ?? ends[0] } : { bos: ends[0], eos: ends[0] }

/** Returns the token ids for config.json. `null` stops transformers from taking the architecture's defaults. */
export function tokenIdConfig(roles: TokenRoles): Record<string, number | null> {
  const { bos = null, eos = null, pad = null } = specialOf(roles)
  return { bos_token_id: bos, eos_token_id: eos, pad_token_id: pad }
}

/**
 * Builds the files from which transformers learns how a model tokenizes, chats and stops.
 * @param content the bytes of the tokenizer.json
 */
export function tokenizerFiles(content: Uint8Array, roles: TokenRoles, context: number): FolderFiles {
  const json: TokenizerJson = JSON.parse(new TextDecoder().decode(content))
  const texts = tokenTexts(json)
  const complete = completed(json, roles.begins, texts)
  const template = exportedTemplate(roles)
  const special = specialOf(roles)
  // transformers makes a special token of whatever is named, so an ordinary one, such as a default id of config.json, would cut words.
  const nameOf = (role: keyof SpecialTokenIds): string | undefined => {
    const text = texts[special[role] ?? -1]
    const isSpecial = text === json.model?.unk_token || json.added_tokens?.some(({ content }) => content === text)
    return isSpecial || template.includes(`${role}_token`) ? text : undefined
  }
  return {
    'tokenizer.json': isDeepStrictEqual(complete, json) ? content : JSON.stringify(complete),
    'tokenizer_config.json': jsonFile({
      // A class such as GPT2Tokenizer would replace the file's pre-tokenizer with its own.
      tokenizer_class: 'PreTrainedTokenizerFast',
      model_input_names: ['input_ids', 'attention_mask'],
      model_max_length: context,
      clean_up_tokenization_spaces: false,
      bos_token: nameOf('bos'),
      eos_token: nameOf('eos'),
      pad_token: nameOf('pad'),
      unk_token: nameOf('unk'),
      chat_template: template,
    }),
    // These files are removed. Left over from another model, they would override tokenizer_config.json.
    'chat_template.jinja': null,
    'chat_template.json': null,
    [NAMED_TEMPLATES]: null,
    'special_tokens_map.json': null,
    'added_tokens.json': null,
    'generation_config.json': configText({
      ...roles.generation,
      ...tokenIdConfig(roles),
      ...(roles.ends.length > 0 && { eos_token_id: roles.ends }),
    }),
  }
}

/**
 * Adds the keys that Python requires to a tokenizer derived from a GGUF file. It cannot have them from the start,
 * because stored runs pin its hash.
 */
function completed(json: TokenizerJson, begins: readonly number[], texts: readonly string[]): object {
  const { added_tokens: added, decoder, post_processor: processor } = json
  return {
    ...json,
    ...(added && {
      added_tokens: added.map(token => ({ single_word: false, lstrip: false, rstrip: false, ...token })),
    }),
    ...(decoder?.type === 'ByteLevel' && { decoder: { add_prefix_space: true, trim_offsets: true, ...decoder } }),
    ...(!processor && begins.length > 0 && { post_processor: beginningWith(begins, texts) }),
  }
}

function beginningWith(ids: readonly number[], texts: readonly string[]): object {
  const tokens = ids.map(id => texts[id])
  const id = tokens.join('')
  const sequence = (name: string, type_id: number): object[] => [
    { SpecialToken: { id, type_id } },
    { Sequence: { id: name, type_id } },
  ]
  return {
    type: 'TemplateProcessing',
    single: sequence('A', 0),
    pair: [...sequence('A', 0), ...sequence('B', 1)],
    special_tokens: { [id]: { id, ids, tokens } },
  }
}
