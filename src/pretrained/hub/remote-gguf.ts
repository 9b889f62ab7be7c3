import { layoutParameters } from '../../core/layout.ts'
import type { ReadableFile } from '../../core/readable-file.ts'
import { describeGgufSource } from '../gguf/describe-gguf.ts'
import { mergedGguf } from '../gguf/split-gguf.ts'
import { createDescribed } from '../load-model.ts'
import { formatHubName } from './hub-name.ts'
import type { HubFile, HubRepository } from './hub-repository.ts'

/**
 * Checks architecture, tokenizer and tensors of a GGUF file on the Hub, from its header alone.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`; see `HubRepository`
 */
export async function requireSupportedGguf(
  repository: HubRepository,
  parts: readonly HubFile[],
  signal: AbortSignal,
): Promise<void> {
  const remote = (file: HubFile): ReadableFile => ({
    stat: async () => ({ size: file.bytes }),
    async read(into, offset, length, position) {
      let bytesRead = 0
      for await (const chunk of repository.read(file, position, Math.min(position + length, file.bytes), signal)) {
        into.set(chunk, offset + bytesRead)
        bytesRead += chunk.length
      }
      return { bytesRead }
    },
  })
  const nameOf = (file: HubFile): string => formatHubName({ ...repository.name, file: file.path })
  const path = nameOf(parts[0]!)
  const merged = await mergedGguf(path, async name => remote(parts.find(part => nameOf(part) === name)!))
  const described = await describeGgufSource({ name: path, path, use: task => task(merged) })
  const { model } = await createDescribed(described)
  await described.read(layoutParameters([]), new Float32Array(), layoutParameters(model.parameters))
}
