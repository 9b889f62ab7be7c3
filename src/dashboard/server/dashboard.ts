import { fileURLToPath } from 'node:url'
import { HttpServer, type HttpServerInit } from '../../http/http-server.ts'
import { type PageFiles, pageFiles } from '../../http/page-files.ts'
import { RunService, type RunServiceComponents } from './run-service.ts'
import { RunsService, type RunsServiceComponents } from './runs-service.ts'

export interface DashboardInit extends Omit<HttpServerInit, 'port'> {
  /** The port to listen on; 0 means any free one. @default 8787 */
  port?: number
  /** The version of murmur that serves. */
  version: string
  /** Folder of the page. @default the one beside this file's folder */
  page?: string
}

/** One source, or a directory of several runs. */
export type DashboardComponents = Omit<RunServiceComponents, 'files'> | Omit<RunsServiceComponents, 'files'>

const DASHBOARD_PORT = 8787
const PAGE = fileURLToPath(new URL('../page', import.meta.url))
/** The modules that both the page and the server import. */
export const SHARED_MODULES = ['view/health']

/** The dashboard's server, which serves the page and the API for one run or for several. */
export class Dashboard {
  readonly #components: DashboardComponents
  readonly #init: DashboardInit
  #service: RunService | RunsService | undefined
  #server: HttpServer | undefined
  #files: PageFiles | undefined

  constructor(components: DashboardComponents, init: DashboardInit) {
    this.#components = components
    this.#init = init
  }

  /**
   * Starts listening.
   * @returns where to open the dashboard, with the token where one is needed
   * @throws MurmurError `PORT_IN_USE`
   */
  async start(): Promise<{ url: string; port: number }> {
    const { page = PAGE, port = DASHBOARD_PORT } = this.#init
    this.#files = await pageFiles(page, SHARED_MODULES)
    this.#service = this.#serviceOf(this.#components)
    this.#server = new HttpServer(
      { fetch: (...request) => this.#service!.routes.fetch(...request) },
      { ...this.#init, port },
    )
    try {
      return await this.#server.start()
    } catch (error) {
      await this.stop()
      throw error
    }
  }

  /** Serves something else at the same address. Call it only after `start`. Open pages follow by themselves. */
  async show(shown: Pick<RunServiceComponents, 'source'> | Pick<RunsServiceComponents, 'runs'>): Promise<void> {
    const before = this.#service
    this.#service = this.#serviceOf({ ...this.#components, ...shown })
    await before?.stop()
  }

  #serviceOf(components: DashboardComponents): RunService | RunsService {
    const files = this.#files!
    return 'runs' in components
      ? new RunsService({ ...components, files }, this.#init)
      : new RunService({ ...components, files }, this.#init)
  }

  /** Ends all streams and releases the port. Idempotent. */
  async stop(): Promise<void> {
    await this.#service?.stop()
    await this.#server?.stop()
  }
}
