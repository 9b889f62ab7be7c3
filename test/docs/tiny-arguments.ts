import { readFileSync } from 'node:fs'
import { join } from 'node:path'

const set = (...settings: string[]): string[] => settings.flatMap(setting => ['--set', setting])

const MODEL = set('model.layers=2', 'model.width=32', 'model.heads=2', 'model.context=32')
const NETWORKED = ['start', 'join', 'lend', 'bootstrap', '--share', '--larger']

/** A page's command, made small and kept on loopback. Nothing is removed, so every flag in the page takes effect. */
export function tinyArguments(args: readonly string[], folder: string): string[] {
  const local = args.map(arg => arg.replace(/^\/ip4\/0\.0\.0\.0\/tcp\/\d+$/, '/ip4/127.0.0.1/tcp/0'))
  // The tiny files have too few examples for any budget.
  if (args.includes('--privacy')) local[args.indexOf('--privacy') + 1] += ',signal=0'
  if (args.includes('--web')) local.push('--web', '127.0.0.1:0')
  if (NETWORKED.some(word => args.includes(word))) {
    if (!args.includes('--listen')) local.push('--listen', '/ip4/127.0.0.1/tcp/0')
    if (args[0] !== 'bootstrap') local.push('--no-mdns')
  }
  return [...local, ...sizeOf(args, folder)]
}

function sizeOf(args: readonly string[], folder: string): string[] {
  const files = args.filter(arg => arg.endsWith('.yaml'))
  const settings = () => [...args, ...files.map(file => readFileSync(join(folder, file), 'utf8'))].join('\n')
  const run = () => [
    ...(/^(--base|--fine-tune|--round|base:|model: \{module)/m.test(settings()) ? [] : MODEL),
    ...(/^(--epochs|--steps|epochs:)/m.test(settings()) ? [] : ['--steps', '2']),
    // A long run keeps its length, since the page ends it. It trains slowly until then.
    ...(args.includes('--steps') ? ['--cpu-share', '10%'] : []),
    ...set('evaluation.batches=1'),
  ]
  const compute = ['--backend', 'cpu', '--threads', '1']
  switch (args[0]) {
    case 'start':
    case 'train':
      return [...run(), ...compute]
    case 'compare':
    case 'join':
      return compute
    case 'demo':
      return run()
    case 'plan':
      return args.includes('--base') ? compute : MODEL
    case 'experiment':
      return args[1] === 'list' ? [] : [...set('steps=4', 'evaluation.batches=1'), '--parallel', '1']
    case 'shrink':
      return ['--steps', '2', '--threads', '1']
    case 'generate':
      return ['--tokens', '4']
    case 'serve':
    case 'dashboard':
      return ['--port', '0']
    default:
      return []
  }
}
