import { type MurmurError, usage } from '../core/errors.ts'
import type { LanguageModel } from './language-model.ts'

/** Returns the error for using a prompt-tuned model's weights alone, which would silently be the untuned base. */
export const softPromptRefusal = (use: string): MurmurError =>
  usage(
    `${use} does not work with prompt tuning, as a soft prompt cannot be merged into weights: use \`murmur serve\` or \`murmur export --peft\``,
  )

/** Refuses a use of the weights alone if the model has a soft prompt. @throws MurmurError `USAGE` */
export function refuseSoftPrompt({ softPrompt }: Pick<LanguageModel, 'softPrompt'>, use: string): void {
  if (softPrompt) throw softPromptRefusal(use)
}
