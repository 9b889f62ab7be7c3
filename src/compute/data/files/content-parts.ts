import { isMapping } from '../../../core/settings/merge.ts'
import { invalidData, type Place } from './invalid-data.ts'
import { verdictOf } from './row-marks.ts'

type Values = Readonly<Record<string, unknown>>

/** `false` or 0 excludes an answer in the files of axolotl and ms-swift. */
export const TRAINING_KEYS = ['train', 'training', 'loss']

const isThought = ({ type }: Values): boolean => typeof type === 'string' && /^(reasoning|thinking)(_text)?$/.test(type)

const isText = ({ type }: Values): boolean => !type || (typeof type === 'string' && /^((in|out)put_)?text$/.test(type))

/** Gives a content part its `text`, which LLaMA-Factory stores under `value`. */
function withText(part: Values): Values {
  const { value, ...rest } = part
  return part.type && typeof value === 'string' && typeof part.text !== 'string' ? { ...rest, text: value } : part
}

/**
 * The message with its reasoning parts as `reasoning_content`.
 * @throws MurmurError `DATA_INVALID` for parts that would change their meaning if they were joined
 */
export function withPlainParts(
  message: Values,
  isAnswer: boolean,
  place: Place,
  onUnread?: (name: string) => void,
): Values {
  const given = message.content ?? message.value
  const parts = Array.isArray(given) && given.every(isMapping) ? given.map(withText) : []
  const marked = [...parts, ...[message.train_detail].flat().filter(isMapping)]
  if (isAnswer && marked.some(part => [...TRAINING_KEYS, 'weight'].some(key => verdictOf(part[key]) === false)))
    throw invalidData(
      place,
      'only whole answers can be excluded from training, not parts: remove the part, or give its message "train": false',
    )
  if (parts.length === 0) return message
  const thoughts = parts
    .filter(part => isAnswer && isThought(part))
    .map(part => part.text ?? part.thinking ?? part.reasoning)
  const content = parts.filter(isText)
  if (content.length + thoughts.filter(each => typeof each === 'string').length < parts.length)
    throw invalidData(place, 'expected only text among the content parts of a message')
  for (const [key, value] of parts.flatMap(Object.entries))
    if (value && !['type', 'text', 'thinking', 'reasoning', ...TRAINING_KEYS].includes(key))
      onUnread?.(`${key} in content parts`)
  // LLaMA-Factory's name for `weight`.
  const { loss_weight: weight, ...rest } = message
  const hasValues = parts.some((part, i) => part !== (given as Values[])[i])
  return {
    ...(hasValues ? { weight, ...rest } : message),
    content,
    ...(thoughts.length > 0 && { reasoning_content: thoughts.join('\n') }),
  }
}
