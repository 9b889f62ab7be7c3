import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { bundledSource } from '../bundled-source.ts'
import { fileWith, folderWith } from '../data-files.ts'
import type { Hosts } from '../hosts.ts'
import type { ControlPlane } from './control-plane.ts'

type Probe = { httpGet: { path: string; port: string } } | { tcpSocket: { port: string } }
type ProbeName = 'livenessProbe' | 'readinessProbe'

interface Container extends Record<ProbeName, Probe> {
  command: string[]
  args?: string[]
  workingDir: string
  env: { name: string; value: string }[]
  ports: { name: string; containerPort: number }[]
  volumeMounts: { name: string; mountPath: string; readOnly?: boolean }[]
}

interface Volume {
  name: string
  persistentVolumeClaim?: { claimName: string }
  configMap?: { name: string }
  secret?: { secretName: string; items: { key: string; path: string }[] }
}

interface Pod {
  metadata: { name: string; annotations: Record<string, string> }
  spec: { initContainers?: Container[]; containers: [Container]; volumes: Volume[] }
}

interface Service {
  spec: { selector: Record<string, string>; ports: { port: number; targetPort: string }[] }
}

export interface RunningPod extends Pod {
  /** Its stdout so far. */
  log(): string
  passes(probe: ProbeName): Promise<boolean>
  /** Sends SIGTERM, and reports the outcome as a kubelet does. */
  evict(): Promise<void>
}

/** Of hosts.sh. */
export const IPS = { boot: '198.51.100.1', u1: '198.51.100.11', u2: '198.51.100.12', u3: '198.51.100.13' }
type Host = keyof typeof IPS

const bundled = await bundledSource()
const programs = folderWith({})
symlinkSync(join(import.meta.dirname, '../../../bin/murmur.js'), join(programs, 'murmur'))

const portOf = ({ spec }: Pod, name: string): number | undefined =>
  spec.containers[0].ports.find(port => port.name === name)?.containerPort

/**
 * Stands in for the kubelet and DNS: runs a pod's commands as plain processes on a test host, with its variables and mounts.
 * Images, users and resource limits are ignored.
 */
export class ProcessKubelet {
  readonly #hosts: Hosts
  readonly #plane: ControlPlane
  readonly #claims: Record<string, string>
  readonly #services: Record<string, Host>

  /** @param claims folders of the volumes that exist already @param services where the pod of each one runs */
  constructor(hosts: Hosts, plane: ControlPlane, claims: Record<string, string>, services: Record<string, Host>) {
    this.#hosts = hosts
    this.#plane = plane
    this.#claims = { ...claims }
    this.#services = services
  }

  /** Starts a pod that the Service selects. No proxy runs, so the ports of both must be equal. */
  async startService(name: string): Promise<RunningPod> {
    const { selector, ports } = (await this.#plane.get<Service>('service', name)).spec
    const pod = await this.start(
      Object.entries(selector)
        .map(label => label.join('='))
        .join(),
      this.#services[name]!,
    )
    const wrong = ports.find(({ port, targetPort }) => portOf(pod, targetPort) !== port)
    if (wrong) throw new Error(`Service ${name}: the pod has no port ${wrong.targetPort} at ${wrong.port}`)
    return pod
  }

  /** Waits until the controllers have made a pod with these labels, and starts it. */
  async start(selector: string, host: Host): Promise<RunningPod> {
    const pending = ['pods', `--selector=${selector}`, '--field-selector=status.phase=Pending']
    const pod = await this.#plane.eventually(async () => (await this.#plane.get<{ items: Pod[] }>(...pending)).items[0])
    const {
      volumes,
      initContainers = [],
      containers: [container],
    } = pod.spec
    const folders = new Map<string, string>()
    for (const volume of volumes) folders.set(volume.name, await this.#folderOf(volume))
    for (const each of initContainers) await once(this.#spawn(each, folders, host), 'close')
    const child = this.#spawn(container, folders, host)
    let log = ''
    child.stdout?.on('data', (text: Buffer) => {
      log += text
    })
    await this.#report(pod, 'Running', 'Ready')
    return {
      ...pod,
      log: () => log,
      passes: name => this.#probe(pod, container[name], IPS[host]),
      evict: async () => {
        child.kill('SIGTERM')
        const [code] = await once(child, 'close')
        await this.#report(pod, code === 0 ? 'Succeeded' : 'Failed', 'DisruptionTarget')
      },
    }
  }

  async #folderOf({ persistentVolumeClaim: claim, configMap, secret }: Volume): Promise<string> {
    const dataOf = async (...what: string[]): Promise<Record<string, string>> =>
      (await this.#plane.get<{ data: Record<string, string> }>(...what)).data
    if (configMap) return folderWith(await dataOf('configmap', configMap.name))
    if (secret) {
      const data = await dataOf('secret', secret.secretName)
      return folderWith(Object.fromEntries(secret.items.map(({ key, path }) => [path, atob(data[key]!)])))
    }
    if (!claim) return folderWith({})
    this.#claims[claim.claimName] ??= await this.#plane.get('pvc', claim.claimName).then(() => folderWith({}))
    return this.#claims[claim.claimName]!
  }

  #spawn(
    { command, args = [], env, volumeMounts, workingDir }: Container,
    folders: Map<string, string>,
    host: Host,
  ): ChildProcess {
    const names = Object.entries(this.#services).map(([name, at]) => `${IPS[at]} ${name}\n`)
    const script = [
      `mount --bind '${fileWith('hosts', names.join(''))}' /etc/hosts`,
      'mount -t tmpfs volumes /srv',
      ...volumeMounts.map(
        ({ name, mountPath, readOnly }) =>
          `mount -o bind,X-mount.mkdir,${readOnly ? 'ro' : 'rw'} '${folders.get(name)}' ${mountPath}`,
      ),
      `cd ${workingDir}`,
      'exec env "$@"',
    ]
    const variables = env.map(({ name, value }) => `${name}=${value}`)
    const [program, ...line] = [...this.#hosts.on(host), 'unshare', '--mount', 'sh', '-ec', script.join('\n'), 'pod']
    const PATH = `${programs}:${dirname(process.execPath)}:/usr/bin:/bin`
    const child = spawn(program!, [...line, ...variables, ...command, ...args], { env: { ...bundled, PATH } })
    this.#plane.watch(child)
    return child
  }

  /** From another host, as a kubelet's. */
  #probe(pod: Pod, probe: Probe, ip: string): Promise<boolean> {
    const line =
      'httpGet' in probe
        ? ['curl', '--fail', '--noproxy', '*', `http://${ip}:${portOf(pod, probe.httpGet.port)}${probe.httpGet.path}`]
        : ['bash', '-c', `: < /dev/tcp/${ip}/${portOf(pod, probe.tcpSocket.port)}`]
    return this.#hosts.run('on', 'ra', ...line).then(
      () => true,
      () => false,
    )
  }

  async #report({ metadata }: Pod, phase: string, condition: string): Promise<void> {
    const patch = JSON.stringify({ status: { phase, conditions: [{ type: condition, status: 'True' }] } })
    await this.#plane.run('kubectl', 'patch', 'pod', metadata.name, '--subresource=status', '--patch', patch)
  }
}
