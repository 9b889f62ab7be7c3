/**
 * Stands in for Prometheus and its adapter: serves the custom metrics API from one pod's /metrics, by the shipped adapter rules.
 * Runs in the control plane's folder. Arguments: the pod's name and the URL of its metrics.
 */
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { parse } from 'yaml'

const API = 'custom.metrics.k8s.io/v1beta1'
const [pod, metrics] = process.argv.slice(2)
const values = readFileSync(new URL('../../../deploy/helm/prometheus-adapter.yaml', import.meta.url), 'utf8')
const rules: { name: { as: string }; seriesQuery: string }[] = parse(values).rules.custom

async function answer(path: string): Promise<object | undefined> {
  if (path === `/apis/${API}`) {
    const resources = rules.map(({ name }) => ({ name: `pods/${name.as}`, namespaced: true, kind: 'MetricValueList' }))
    return { kind: 'APIResourceList', apiVersion: 'v1', groupVersion: API, resources }
  }
  const rule = rules.find(({ name }) => path.endsWith(`/${name.as}`))
  if (!rule) return undefined
  const lines = (await (await fetch(metrics!)).text()).split('\n')
  const [, value] = lines.find(line => line.startsWith(`${rule.seriesQuery} `))!.split(' ')
  const describedObject = { kind: 'Pod', namespace: 'default', name: pod }
  const items = [{ describedObject, metricName: rule.name.as, timestamp: new Date(), value }]
  return { kind: 'MetricValueList', apiVersion: API, items }
}

createServer({ cert: readFileSync('apiserver.crt'), key: readFileSync('apiserver.key') }, async (request, response) => {
  const body = await answer(request.url!.split('?')[0]!)
  response.writeHead(body ? 200 : 404, { 'content-type': 'application/json' }).end(JSON.stringify(body))
}).listen(443, '127.0.0.1')
