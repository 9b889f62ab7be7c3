import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { systemClock } from '../../../src/core/time/clock.ts'
import { folderWith } from '../data-files.ts'
import { type Hosts, withHosts } from '../hosts.ts'
import { type DeclareTest, needs } from '../prerequisites.ts'

const PROGRAMS = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'murmuration-clusters', 'bin')

export const withKubernetes: DeclareTest = existsSync(PROGRAMS)
  ? withHosts
  : needs('Kubernetes is missing: run .ci/kubernetes')

/** Real etcd, API server and controllers on the loopback interface of the test host `boot`. They end with the hosts. */
export class ControlPlane {
  readonly #via: readonly string[]
  readonly #folder: string
  #failure: Error | undefined

  constructor(hosts: Hosts) {
    const token = randomUUID()
    const kubeconfig = {
      clusters: [{ name: 'test', cluster: { server: 'https://127.0.0.1:6443', 'insecure-skip-tls-verify': true } }],
      users: [{ name: 'test', user: { token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    }
    this.#via = hosts.on('boot')
    this.#folder = folderWith({
      kubeconfig: JSON.stringify(kubeconfig),
      tokens: `${token},test,test,system:masters`,
      key: generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'sec1', format: 'pem' }),
    })
  }

  async start(): Promise<void> {
    this.daemon('etcd')
    this.daemon(
      'kube-apiserver',
      ...['--etcd-servers=http://127.0.0.1:2379', '--bind-address=127.0.0.1', '--advertise-address=198.51.100.1'],
      ...['--cert-dir=.', '--token-auth-file=tokens', '--service-cluster-ip-range=10.96.0.0/24'],
      ...['--service-account-issuer=test', '--service-account-key-file=key', '--service-account-signing-key-file=key'],
    )
    await this.eventually(() => this.run('kubectl', 'get', '--raw=/readyz'))
    this.daemon(
      'kube-controller-manager',
      ...['--kubeconfig=kubeconfig', '--secure-port=0', '--leader-elect=false'],
      '--controllers=serviceaccount,deployment,replicaset,job,horizontalpodautoscaling',
      '--horizontal-pod-autoscaler-sync-period=2s',
    )
    await this.eventually(() => this.get('serviceaccount/default'))
  }

  /** Runs kubectl or helm. @returns its stdout */
  async run(...line: string[]): Promise<string> {
    const [command, ...args] = [...this.#via, ...line]
    return (await promisify(execFile)(command!, args, this.#options())).stdout
  }

  async get<T>(...what: string[]): Promise<T> {
    return JSON.parse(await this.run('kubectl', 'get', '--output=json', ...what))
  }

  daemon(...line: string[]): void {
    const [command, ...args] = [...this.#via, ...line]
    this.watch(spawn(command!, args, { ...this.#options(), stdio: ['ignore', 'ignore', 'pipe'] }))
  }

  /** Makes `eventually` fail if this process does, unless the test has stopped it. */
  watch(child: ChildProcess): void {
    let log = ''
    child.stderr?.on('data', (text: Buffer) => {
      log = `${log}${text}`.slice(-2000)
    })
    child.on('close', code => {
      if (code !== 0 && !child.killed)
        this.#failure ??= new Error(`${child.spawnargs.join(' ')} ended with ${code}: ${log}`)
    })
  }

  /** The first truthy result. It polls slowly, because most attempts start a process. */
  async eventually<T>(attempt: () => Promise<T | undefined | false>): Promise<T> {
    while (!this.#failure) {
      const result = await attempt().catch(() => undefined)
      if (result) return result
      await systemClock.sleep(1000)
    }
    throw this.#failure
  }

  /** Nothing is inherited, so that no client can find the user's own cluster. */
  #options(): { cwd: string; env: NodeJS.ProcessEnv } {
    const cwd = this.#folder
    return { cwd, env: { PATH: `${PROGRAMS}:/usr/bin:/bin`, HOME: cwd, KUBECONFIG: join(cwd, 'kubeconfig') } }
  }
}
