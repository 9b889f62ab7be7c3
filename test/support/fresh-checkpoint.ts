import { dirname } from 'node:path'
import { byteTokenizer } from '../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { createModel } from '../../src/compute/models/registry.ts'
import { random } from '../../src/core/math/random.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import { writeCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import { writeDataRecord } from '../../src/run/own-data/data-record.ts'
import { dataFiles } from '../../src/run/specification/data-files.ts'

import { canonicalSpecification, runId } from '../../src/run/specification/run-id.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'

/** Writes a checkpoint of step 50 with freshly initialised parameters, for a model of bytes. @returns its path */
export async function freshCheckpoint(directory: string, specification: RunSpecification): Promise<string> {
  const data = { kind: 'text', vocabulary: byteTokenizer.vocabulary } as const
  const model = await createModel(specification.model)({ data, seed: 0, file: '' })
  const { tensors, length } = layoutParameters(model.parameters, specification.shards)
  const parameters = sharedFloats(length)
  for (const { name, offset, length } of tensors) {
    const parameter = model.parameters.find(candidate => candidate.name === name)!
    parameter.initialize(parameters.subarray(offset, offset + length), random(0).fork(name))
  }
  const written = await writeCheckpoint(
    directory,
    {
      tensors,
      parameters,
      optimizer: { moment1: { tensors, values: parameters } },
      step: 50,
      optimizerAge: 50,
      tokens: 6400,
      batches: random(0).save(),
      runId: runId(specification),
      specification: canonicalSpecification(specification),
    },
    { keep: 2 },
  )
  const files = dataFiles(specification)
  if (files.length > 0) await writeDataRecord(dirname(directory), { run: runId(specification), data: files })
  return written.path
}
