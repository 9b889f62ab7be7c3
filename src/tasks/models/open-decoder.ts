import { Decoder } from '../../compute/decoder/decoder.ts'
import { networkOf } from '../../compute/decoder/network.ts'
import { usage } from '../../core/errors.ts'
import { threadShare } from '../../core/machine/machine-share.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'

/**
 * Opens a model for measuring its loss.
 * @param context the longest sequence, in tokens
 * @throws MurmurError `USAGE` for a model that the decoder cannot compute
 */
export async function openDecoder(
  { settings, model, memory }: LanguageModel,
  context: number,
  threads?: number,
): Promise<Decoder> {
  const network = networkOf(settings, model.vocabulary)
  if (network) return await Decoder.open({ network, memory, context, threads: threads ?? (await threadShare()) })
  throw usage('Cannot evaluate this model: its head size must be a multiple of 8, or of 16 for a llama')
}
