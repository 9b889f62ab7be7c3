import { readExamples } from '../../compute/data/examples/read-examples.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import type { TrainerConfig } from '../../compute/trainer/trainer-config.ts'
import { type Telemetry, warn } from '../../core/telemetry.ts'

/** Share of the examples that must agree. */
const NEARLY_ALL = 0.9

/** Distinct messages that are counted. */
const MOST_MESSAGES = 64

/** Examples that are read, of all files together. */
const SAMPLE = 20_000

/** The system message of nearly all of a site's examples. Warns if they need one and have none in common. */
export async function findSystemMessage(
  { data, own }: TrainerConfig,
  telemetry: Telemetry,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (data.kind !== 'text' || !own.data) return undefined
  const { files } = await findTextFiles(
    { paths: own.data, validationPaths: own.validation, directory: process.cwd() },
    data,
  )
  const counts = new Map([[data.system, 0]])
  const settings = own.redaction?.replace ? { ...data, redaction: own.redaction } : data
  let all = 0
  for (const file of files) {
    const last = all + SAMPLE / files.length
    for await (const {
      turns: [first],
      isRejected,
    } of readExamples(file, settings)) {
      signal.throwIfAborted()
      if (isRejected || !first) continue
      const message = first.role === 'system' ? first.content : data.system
      if (counts.has(message) || counts.size < MOST_MESSAGES) counts.set(message, (counts.get(message) ?? 0) + 1)
      if (++all >= last) break
    }
  }
  const common = counts.entries().find(([, count]) => count >= NEARLY_ALL * all)
  if (common) return common[0]
  if (counts.get(data.system)! < all / 2)
    warn(
      telemetry,
      'system-messages-differ',
      'The examples have different system messages, so none becomes the default: requests to this model must bring theirs',
    )
  return data.system
}
