import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { ExecutionContext } from 'ava'
import { parse } from 'yaml'
import { fileWith } from '../support/data-files.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { createHosts } from '../support/hosts.ts'
import { ControlPlane, withKubernetes } from '../support/kubernetes/control-plane.ts'
import { IPS, ProcessKubelet, type RunningPod } from '../support/kubernetes/process-kubelet.ts'
import { runFolder } from '../support/run-folder.ts'
import { tinyLlama } from '../support/tiny-gguf.ts'

const CHART = join(import.meta.dirname, '../../deploy/helm/murmur')
const ADAPTER = fileURLToPath(import.meta.resolve('../support/kubernetes/metrics-adapter.ts'))
const TOKEN = randomBytes(24).toString('hex')
const CURL = ['curl', '--fail', '--header', `Authorization: Bearer ${TOKEN}`]

const jsonFile = (content: object): string => fileWith('file.json', JSON.stringify(content))

withKubernetes('the chart installs, and its pods train, survive an eviction, serve and scale', async t => {
  const { folder, yaml } = await runFolder(t, { data: { paths: ['/srv/data/text.txt'] } })
  await writeFile(join(folder, 'tiny.gguf'), ggufFile(tinyLlama()))
  const hosts = await createHosts(t)
  const plane = new ControlPlane(hosts)
  await plane.start()
  await plane.run('kubectl', 'label', 'namespace', 'default', 'pod-security.kubernetes.io/enforce=restricted')
  const secrets = [`run-key=${randomBytes(32).toString('base64')}`, `dashboard-token=${TOKEN}`, `api-key=${TOKEN}`]
  await plane.run('kubectl', 'create', 'secret', 'generic', 'lab', ...secrets.map(each => `--from-literal=${each}`))
  const values = jsonFile({
    image: 'murmur',
    dataClaim: 'data',
    training: { run: parse(await readFile(yaml, 'utf8')), gpus: 1, args: ['--json', '--threads', 1] },
    serving: {
      model: '/srv/data/tiny.gguf',
      autoscaling: { enabled: true, maxReplicas: 2, firstTokenP95Seconds: 0.001 },
    },
  })
  await plane.run('helm', 'install', 'lab', CHART, '--values', values)
  const site = 'image=murmur,training.join=true,bootstrap.serviceType=LoadBalancer,bootstrap.announce=example.org:4001'
  const more = 'bootstrap.ingress.host=relay.example.org,training.resources.requests.cpu=2500m'
  await t.notThrowsAsync(plane.run('helm', 'install', 'site', CHART, '--set', `${site},${more}`))
  const installed = await plane.run('helm', 'get', 'manifest', 'site')
  t.regex(installed, /--announce=https:\/\/relay\.example\.org/)
  t.regex(installed, /"--threads=3"/)
  t.regex(installed, /backoffLimit: 6\n/)
  t.regex(await plane.run('kubectl', 'get', 'ingress/site-bootstrap'), /relay\.example\.org/)

  const services = { 'lab-bootstrap': 'boot', 'lab-serving': 'boot', 'lab-dashboard': 'u3' } as const
  const kubelet = new ProcessKubelet(hosts, plane, { data: folder }, services)
  await checkServing(t, plane, kubelet)
  await checkTraining(t, plane, kubelet)
})

async function checkServing(t: ExecutionContext, plane: ControlPlane, kubelet: ProcessKubelet): Promise<void> {
  const pod = await kubelet.startService('lab-serving')
  await plane.eventually(() => pod.passes('readinessProbe'))
  t.true(await pod.passes('livenessProbe'))
  await publishMetrics(plane, pod)
  const field = (object: string, path: string): Promise<string> =>
    plane.run('kubectl', 'get', object, `--output=jsonpath={${path}}`)
  const measured = await plane.eventually(() => field('hpa/lab-serving', '.status.currentMetrics[1].pods.metric.name'))
  t.is(measured, 'murmur_serve_waiting')
  t.is(await field('deployment/lab-serving', '.spec.replicas'), '1')

  const request = [
    `http://${IPS.boot}:8788/v1/completions`,
    '--data',
    '{"prompt": "a", "max_tokens": 2, "temperature": 0}',
  ]
  await t.throwsAsync(plane.run('curl', '--fail', ...request), { message: /401/ })
  t.like(JSON.parse(await plane.run(...CURL, ...request)), { object: 'text_completion' })
  await plane.eventually(async () => (await field('deployment/lab-serving', '.spec.replicas')) === '2')
}

async function publishMetrics(plane: ControlPlane, { metadata }: RunningPod): Promise<void> {
  plane.daemon(
    process.execPath,
    ADAPTER,
    metadata.name,
    `http://${IPS.boot}:${metadata.annotations['prometheus.io/port']}/metrics`,
  )
  await plane.run('kubectl', 'create', 'service', 'externalname', 'adapter', '--external-name=localhost')
  const api = jsonFile({
    apiVersion: 'apiregistration.k8s.io/v1',
    kind: 'APIService',
    metadata: { name: 'v1beta1.custom.metrics.k8s.io' },
    spec: {
      group: 'custom.metrics.k8s.io',
      version: 'v1beta1',
      service: { name: 'adapter', namespace: 'default' },
      insecureSkipTLSVerify: true,
      groupPriorityMinimum: 1,
      versionPriority: 1,
    },
  })
  await plane.run('kubectl', 'create', '--filename', api)
}

async function checkTraining(t: ExecutionContext, plane: ControlPlane, kubelet: ProcessKubelet): Promise<void> {
  const exchanges = (pod: RunningPod): Promise<unknown> =>
    plane.eventually(async () => /"type":"exchange".*"outcome":"ok"/.test(pod.log()))
  const dashboard = await kubelet.startService('lab-dashboard')
  const first = await kubelet.start('job-name=lab-peer-0', 'u1')
  t.like(first.spec.containers[0], { resources: { limits: { 'nvidia.com/gpu': '1' } } })
  for (const pod of [first, dashboard]) {
    await plane.eventually(() => pod.passes('livenessProbe'))
    t.false(await pod.passes('readinessProbe'), 'there is no swarm yet')
  }
  const bootstrap = await kubelet.startService('lab-bootstrap')
  const second = await kubelet.start('job-name=lab-peer-1', 'u2')
  for (const pod of [bootstrap, first, second, dashboard]) await plane.eventually(() => pod.passes('readinessProbe'))
  t.regex(await plane.run('ss', '--udp', '--listening', '--numeric'), /:4001 /, 'STUN')
  await exchanges(second)
  await plane.eventually(
    async () => JSON.parse(await plane.run(...CURL, `http://${IPS.u3}:8787/api/state`)).peers.length === 2,
  )

  await second.evict()
  const [, step] = [...second.log().matchAll(/"type":"checkpoint".*?"step":(\d+)/g)].at(-1)!
  const replacement = await kubelet.start('job-name=lab-peer-1', 'u2')
  await exchanges(replacement)
  t.is(/"resumed":\{"step":(\d+)/.exec(replacement.log())?.[1], step)
}
