import { dirname, resolve } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { readRunSpecification, runPaths } from '../checkpoint/run-directory.ts'
import { changesOf } from '../checkpoint/successor.ts'
import { foundersFiles } from '../migrations/founder-files.ts'
import { dataFiles } from '../specification/data-files.ts'
import { undivided } from '../specification/division.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { readAnswers, readDataRecord, readRedaction } from './data-record.ts'
import { type SiteData, withLabelDefault, withRemembered } from './site-data.ts'

// A stored or received specification may name any file of this machine, whose text could then be read out of the weights. Every command
// therefore takes a run's files from here, never from its specification.

/** Returns the files that the user has given, or else named when this run last started in the directory. */
export async function siteData(directory: string, specification: RunSpecification, given: SiteData): Promise<SiteData> {
  const record = await readDataRecord(directory, runId(specification))
  const redaction = await readRedaction(directory)
  const reading = { ...(await readAnswers(directory)), ...(redaction && { redaction }) }
  return withLabelDefault(specification, withRemembered(given, record ?? { reading }))
}

/** A model whose stages or slices have been merged has another run id than the run for which its files are recorded. */
async function trainedRun(directory: string, opened: RunSpecification): Promise<RunSpecification> {
  const stored = await readRunSpecification(runPaths(directory)).catch(() => undefined)
  if (!stored) return opened
  return changesOf(undivided(stored), opened).length === 0 ? stored : opened
}

/**
 * Like `siteData`, for the run of a checkpoint.
 * @throws MurmurError `CORPUS_MISSING`, `MODEL_MISSING` if the run needs a file that the user never named
 */
export async function checkpointData(
  { path, specification: opened }: { path: string; specification: RunSpecification },
  given: SiteData & { from?: readonly string[] | undefined },
): Promise<SiteData> {
  const directory = dirname(dirname(resolve(path)))
  const specification = await trainedRun(directory, opened)
  const { model } = specification
  const files = dataFiles(specification)
  const record = await readDataRecord(directory, runId(specification))
  const written = record ? {} : foundersFiles(directory, specification, given.model)
  const here = await siteData(directory, specification, withRemembered(given, written))
  const own = here.data ? here : withRemembered(here, await neighbourData(given.from ?? [], specification))
  if (files.length > 0 && !own.data) {
    const message = `There is no record of which of your files belong to the run of ${path}: pass them with --data`
    throw new MurmurError({ code: 'CORPUS_MISSING', message, details: { path } })
  }
  if (model.kind === 'module' && !own.model) {
    const message = `The run of ${path} trains a custom model: pass your copy of ${model.module} with --model`
    throw new MurmurError({ code: 'MODEL_MISSING', message, details: { path: model.module } })
  }
  return { ...own, model: own.model && resolve(own.model) }
}

/**
 * Looks for the run's data in the directories of `--from`: the host of a later stage has none, but another peer of this
 * user may. A directory copied from another site does not count.
 */
async function neighbourData(places: readonly string[], specification: RunSpecification): Promise<SiteData> {
  const records = await Promise.all(places.map(place => readDataRecord(place, runId(specification))))
  return records.find(record => record?.data && !record.hasMoved) ?? {}
}
