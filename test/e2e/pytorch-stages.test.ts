import { execFileSync } from 'node:child_process'
import { deviation, setUp } from '../support/adapted-stages.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { PYTORCH_ON_CPU, withPython } from '../support/references.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

Object.assign(process.env, PYTORCH_ON_CPU)

withPython('on plain text, PyTorch stages follow their adapter through several steps', async t => {
  const open = await setUp(t, 'text.txt')
  const pytorch = { backend: 'pytorch' } as const
  t.true((await deviation([await open(0, pytorch), await open(1, pytorch)], await open())) < 1e-4)
})

withPython('a stage moves from PyTorch to the built-in engine when its worker dies', async t => {
  const data = fileWith(
    'examples.jsonl',
    jsonl(Array.from({ length: 40 }, (_, i) => ({ prompt: `${i}`, completion: 'the cat' }))),
  )
  const local = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--threads', '1']
  const peer = (backend: string, ...args: string[]) =>
    spawnMurmur(t, [...args, '--backend', backend, '-d', folderWith({}), ...local], {
      env: { XDG_CACHE_HOME: folderWith({}) },
    })
  const first = peer(
    'cpu',
    'start',
    '--base',
    await tinyModelFolder(t),
    '--data',
    data,
    '--set',
    'stages=2',
    '--wait-for',
    '1',
    '--steps',
    '100000',
  )
  const [invitation] = (await first.listening()).invitations
  const lost = peer('pytorch', 'join', invitation!)
  await lost.event('step', ({ step }) => step >= 5)
  process.kill(Number(execFileSync('pgrep', ['-P', `${lost.pid}`, '-f', 'murmur_mesh'])), 'SIGKILL')
  t.regex(JSON.stringify((await lost.ended).last), /The PyTorch process has ended/)
  const { step: before } = first.latest('step')!
  const heir = peer('cpu', 'join', invitation!)
  await first.event('step', ({ step }) => step >= before + 5)
  t.deepEqual(
    [lost, heir].map(each => each.latest('trainer')!.backend),
    ['pytorch', 'cpu'],
  )
})
