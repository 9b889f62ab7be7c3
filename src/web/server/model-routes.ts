import { createReadStream } from 'node:fs'
import { Readable } from 'node:stream'
import { errorBody, type Routes } from '../../http/http-server.ts'
import type { OfferedFile, OfferedModel } from '../api/offered-model.ts'

export interface ModelFile extends OfferedFile {
  path: string
}

export interface PageModel extends OfferedModel {
  files: readonly ModelFile[]
}

/** The newest model that pages may have. */
export type NewestModel = () => Promise<PageModel>

/** Adds the routes from which pages load a model. @param newest returns undefined where pages get none */
export function addModelRoutes(routes: Routes, newest: () => NewestModel | undefined): void {
  let last: PageModel | undefined
  routes.get('/model.json', async c => {
    last = await newest()?.()
    if (!last) return c.json(errorBody('MODEL_MISSING', 'This peer has no model that a browser can run'), 404)
    const files = last.files.map(({ bytes, sha256 }) => ({ bytes, sha256 }))
    return c.json({ name: last.name, files } satisfies OfferedModel)
  })
  routes.get('/model', c => {
    const file = last?.files.find(({ sha256 }) => sha256 === c.req.query('sha256'))
    if (!file) {
      return c.json(errorBody('MODEL_MISSING', 'There is a newer model: ask for its description again'), 404)
    }
    const { path, bytes } = file
    const body = Readable.toWeb(createReadStream(path, { end: bytes - 1 })) as ReadableStream
    return c.body(body, 200, { 'content-type': 'application/octet-stream', 'content-length': String(bytes) })
  })
}
