import { dirname } from 'node:path'
import { isInRunDirectory } from '../../run/checkpoint/run-directory.ts'
import { identifyContents } from '../../run/opening/identify-files.ts'
import { readRedaction } from '../../run/own-data/data-record.ts'
import { withRemembered } from '../../run/own-data/site-data.ts'
import { loadSpecification } from '../../run/specification/load.ts'
import { locateFiles } from '../../run/specification/locate-files.ts'
import type { TaskContext } from '../context.ts'
import { fetchModels } from '../models/fetch-models.ts'
import { type RedactionOptions, type RunSettings, redactionOf } from '../options.ts'
import { showTokenising } from '../show-progress.ts'
import { type DataReport, reportData } from './data-report.ts'
import { fetchData } from './fetch-data.ts'

export interface PreviewOptions extends RunSettings, RedactionOptions {
  /** The path of the run.yaml whose settings read the files. */
  run?: string
  /** The number of examples to show. */
  show: number
}

/** Reads files as a run would, and reports what it would train on. */
export async function previewData(context: TaskContext, named: string[], options: PreviewOptions): Promise<DataReport> {
  const paths = await fetchData(context, named)
  const { output, signal } = context
  const redaction = await redactionOf(options)
  const { overrides } = options
  const { specification: written } = await loadSpecification(options.run, { overrides, data: paths })
  const given = locateFiles(written, { path: options.run, overrides, data: paths }, output)
  const specification = await identifyContents(
    await fetchModels(context, given, { path: options.run, overrides }),
    '.',
    signal,
  )
  const hasModel = options.run !== undefined || overrides.some(({ key }) => !key.startsWith('data'))
  const isOwn =
    !(options.run && isInRunDirectory(options.run)) || overrides.some(({ key }) => key.startsWith('data.fields'))
  const ownFields = isOwn && given.data.kind === 'text' ? given.data.fields : undefined
  const remembered =
    options.run && isInRunDirectory(options.run) ? await readRedaction(dirname(options.run)) : undefined
  const { reading } = withRemembered({ reading: { redaction } }, { reading: { redaction: remembered } })
  return await showTokenising(output, onProgress =>
    reportData(specification, { data: paths, reading, show: options.show, hasModel, ownFields, signal, onProgress }),
  )
}
