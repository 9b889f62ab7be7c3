import type * as z from 'zod'
import { oneOf } from '../../core/settings/configurable.ts'
import { imageData } from './images/image-data.ts'
import { textData } from './text-data.ts'

/**
 * All kinds of data by their names in run.yaml. Each opens one peer's view of a run's data. Batches are read
 * synchronously, in the trainer's own thread.
 * @throws MurmurError `CORPUS_MISSING`, `CORPUS_TOO_SMALL`, `TOKENIZER_INVALID`; see `tokenisedCorpus`
 */
export const openData = oneOf('kind', { text: textData, images: imageData }, 'text')

export type DataConfig = z.input<typeof openData.settings>
