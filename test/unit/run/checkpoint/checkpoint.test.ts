import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import type { StateVector } from '../../../../src/compute/replica/replica.ts'
import { isErrorCode, MurmurError } from '../../../../src/core/errors.ts'
import { storageError } from '../../../../src/core/files/storage.ts'
import { memoryLimit } from '../../../../src/core/machine/free-memory.ts'
import { type Random, random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { hashLong, withHashes } from '../../../../src/core/vectors/long-vector.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import {
  lastHosted,
  latestCheckpoint,
  latestPaged,
  readCheckpoint,
  writeCheckpoint,
} from '../../../../src/run/checkpoint/checkpoint.ts'
import type { CheckpointState } from '../../../../src/run/checkpoint/checkpoint-file.ts'

const layout = layoutParameters([
  { name: 'embedding', shape: [7, 3], part: 'part-0' },
  { name: 'block.0.weight', shape: [3, 5], part: 'part-1' },
  { name: 'scale', shape: [], part: 'part-2' },
])

/** Values for the tensors of a layout, by default for all. */
function stateVector(dice: Random, { tensors, length } = layout): StateVector {
  return { tensors: tensors.map(({ name, shape }) => ({ name, shape })), values: normals(dice, length) }
}

const normals = (dice: Random, length: number) => sharedFloats(length).map(() => dice.normal())

function state(step: number, partial: Partial<CheckpointState> = {}): CheckpointState {
  const dice = random(step)
  return {
    tensors: layout.tensors,
    parameters: normals(dice, layout.length),
    optimizer: { moment1: stateVector(dice), moment2: stateVector(dice) },
    step,
    optimizerAge: step - 1,
    tokens: step * 512,
    batches: dice.save(),
    runId: 'f00d',
    specification: '{"name":"mürmur"}',
    ...partial,
  }
}

function folder(t: ExecutionContext): string {
  const path = mkdtempSync(join(tmpdir(), 'murmur-checkpoint-'))
  t.teardown(() => rmSync(path, { recursive: true, force: true }))
  return path
}

const plain = ({ tensors, ...rest }: CheckpointState) => ({
  ...rest,
  tensors: tensors.map(({ name, shape }) => ({ name, shape: [...shape] })),
  parameters: [...rest.parameters],
  optimizer: Object.fromEntries(
    Object.entries(rest.optimizer).map(([name, vector]) => [name, { ...vector, values: [...vector.values] }]),
  ),
})

test('a checkpoint is read as it was written, bit by bit, over shared memory', async t => {
  const some = layoutParameters(layout.tensors.filter(({ name }) => name !== 'block.0.weight'))
  const [dice, none] = [random(4), layoutParameters([])]
  for (const optimizer of [
    state(3).optimizer,
    { moment1: stateVector(dice), moment2: stateVector(dice, some) },
    { moment1: stateVector(dice, some), moment2: stateVector(dice, none) },
    {},
  ]) {
    const directory = folder(t)
    const written = state(200, { optimizer })
    const { path, bytes, problems } = await writeCheckpoint(directory, written, { keep: 1 })
    t.is(bytes, readFileSync(path).length)
    t.deepEqual(problems, [])
    for (const from of [path, directory]) {
      const found = await readCheckpoint(from, { runId: 'f00d', tensors: layout.tensors })
      t.deepEqual(plain(found.state), plain(written))
      t.true(found.state.parameters.buffer instanceof SharedArrayBuffer)
    }
  }
})

test('NaN, infinities and negative zero survive, and so do vectors larger than a chunk', async t => {
  const values = new Float32Array(600_000).map((_, i) => [Number.NaN, Infinity, -Infinity, -0, i][i % 5]!)
  const tensors = [{ name: 'w', shape: [600, 1000] }]
  const { path } = await writeCheckpoint(
    folder(t),
    state(1, { tensors, parameters: values, optimizer: { m: { tensors, values } } }),
    { keep: 1 },
  )
  const found = await readCheckpoint(path)
  // t.deepEqual would sort millions of indices as strings.
  t.true(isDeepStrictEqual(new Uint8Array(found.state.parameters.buffer), new Uint8Array(values.buffer)))
  t.true(isDeepStrictEqual(found.state.optimizer.m!.values, found.state.parameters))
})

test('it is a safetensors file with the model’s own names', async t => {
  const { path } = await writeCheckpoint(folder(t), state(5), { keep: 1 })
  const bytes = readFileSync(path)
  const length = Number(bytes.readBigUInt64LE(0))
  t.is(length % 8, 0)
  const header = JSON.parse(bytes.subarray(8, 8 + length).toString()) as Record<string, unknown>
  const of = (prefix: string) => layout.tensors.map(tensor => prefix + tensor.name)
  t.deepEqual(Object.keys(header), [
    '__metadata__',
    ...of(''),
    ...of('optimizer.moment1.'),
    ...of('optimizer.moment2.'),
  ])
  t.deepEqual(header['block.0.weight'], { dtype: 'F32', shape: [3, 5], data_offsets: [84, 144] })
  t.is(bytes.length, 8 + length + 3 * 4 * layout.length)
  t.true(Object.values(header.__metadata__ as object).every(value => typeof value === 'string'))
})

test('detects a change of any bit and a cut at any place', async t => {
  const directory = folder(t)
  const { path } = await writeCheckpoint(directory, state(5), { keep: 1 })
  const good = readFileSync(path)
  const refused = async (bytes: Uint8Array) => {
    writeFileSync(path, bytes)
    const error = await t.throwsAsync(() => readCheckpoint(path), { instanceOf: MurmurError })
    t.true(isErrorCode(error, 'CHECKPOINT_INVALID'))
    t.true(error.message.includes(path) && !error.message.includes('\n'))
  }
  for (let i = 0; i < good.length; i += 3) {
    const altered = Buffer.from(good)
    altered[i]! ^= 1 << (i % 8)
    await refused(altered)
  }
  for (let length = 0; length < good.length; length += 97) await refused(good.subarray(0, length))
  await refused(Buffer.concat([good, Buffer.alloc(1)]))
})

test('known hashes of the parameters are used if they cover all, and protect every piece', async t => {
  const [directory, saved] = [folder(t), state(5)]
  const ranges = [
    { offset: 10, length: 27 },
    { offset: 0, length: 10 },
  ]
  const hashes = await Promise.all(
    ranges.map(async range => ({ ...range, sha256: await hashLong(saved.parameters, systemClock, range) })),
  )
  const roundTrip = async (values: Float32Array, known = hashes, tensors = layout.tensors) => {
    await writeCheckpoint(directory, { ...saved, tensors, parameters: withHashes(values, known) }, { keep: 1 })
    await latestPaged(directory, {})
    return (await readCheckpoint(directory)).state
  }
  t.deepEqual(plain(await roundTrip(saved.parameters)), plain(saved))
  for (const at of [0, 9, 10, 36])
    await t.throwsAsync(roundTrip(saved.parameters.with(at, 7)), { code: 'CHECKPOINT_INVALID' })
  for (const one of hashes) await t.notThrowsAsync(roundTrip(saved.parameters, [one]))
  await t.notThrowsAsync(
    roundTrip(
      saved.parameters,
      hashes,
      layout.tensors.map(slot => ({ ...slot, padding: 0, scale: 2 })),
    ),
  )
})

test('a stored checkpoint with pieces opens', async t => {
  const path = join(import.meta.dirname, '../../../fixtures/stored/formats/pieces.safetensors')
  t.deepEqual([...(await readCheckpoint(path)).state.parameters], [1, 2, 3])
})

type Header = { __metadata__: Record<string, unknown> } & Record<
  'embedding' | 'block.0.weight' | 'scale' | 'optimizer.moment2.scale',
  { dtype: string; shape: number[]; data_offsets: [number, number] }
>

/** Rewrites the header of a good file. */
function withHeader(path: string, change: (header: Header) => void): void {
  const bytes = readFileSync(path)
  const length = Number(bytes.readBigUInt64LE(0))
  const header = JSON.parse(bytes.subarray(8, 8 + length).toString()) as Header
  change(header)
  const json = Buffer.from(JSON.stringify(header))
  const prefix = Buffer.alloc(8)
  prefix.writeBigUInt64LE(BigInt(json.length))
  writeFileSync(path, Buffer.concat([prefix, json, bytes.subarray(8 + length)]))
}

for (const [what, message, change] of [
  [
    'overlapping tensors',
    /values of tensor block.0.weight at byte 84, found 80/,
    h => {
      h['block.0.weight'].data_offsets = [80, 140]
    },
  ],
  [
    'a gap',
    /at byte 84, found 144/,
    h => {
      delete (h as Partial<Header>)['block.0.weight']
    },
  ],
  [
    'another type',
    /dtype F32, found I32/,
    h => {
      h.scale.dtype = 'I32'
    },
  ],
  [
    'a shape that does not fit',
    /expected 64 bytes for tensor block.0.weight \[4,4\], found 60/,
    h => {
      h['block.0.weight'].shape = [4, 4]
    },
  ],
  [
    'a negative offset',
    /to have a known dtype, shape and data_offsets/,
    h => {
      h.embedding.data_offsets = [-4, 80]
    },
  ],
  [
    'offsets beyond the file',
    /bytes of values, found/,
    h => {
      h['optimizer.moment2.scale'].shape = [2]
      h['optimizer.moment2.scale'].data_offsets[1] += 4
    },
  ],
  [
    'enormous offsets',
    /expected/,
    h => {
      h.embedding.shape = [2 ** 50]
      h.embedding.data_offsets = [0, 2 ** 52]
    },
  ],
  [
    'no metadata',
    /expected a murmuration-checkpoint-3, found none/,
    h => {
      delete (h as Partial<Header>).__metadata__
    },
  ],
  [
    'metadata that are no strings',
    /strings/,
    h => {
      h.__metadata__.step = 5
    },
  ],
  [
    'another format',
    /expected a murmuration-checkpoint-3, found pt/,
    h => {
      delete h.__metadata__.checkpoint
    },
  ],
  [
    'no step',
    /metadata is incomplete/,
    h => {
      delete h.__metadata__.step
    },
  ],
  [
    'another step',
    /SHA-256/,
    h => {
      h.__metadata__.step = '6'
    },
  ],
  [
    'no optimizer state where there should be some',
    /does not match its parameters/,
    h => {
      h.__metadata__.optimizer = '["moment1"]'
    },
  ],
] as [string, RegExp, (header: Header) => void][]) {
  test(`a file with ${what} is refused`, async t => {
    const { path } = await writeCheckpoint(folder(t), state(5), { keep: 1 })
    withHeader(path, change)
    const error = await t.throwsAsync(() => readCheckpoint(path), { instanceOf: MurmurError, message })
    t.is(error.code, 'CHECKPOINT_INVALID')
  })
}

test('a checkpoint of another model or run is refused', async t => {
  const { path } = await writeCheckpoint(folder(t), state(5), { keep: 1 })
  const tensors = layout.tensors.map(tensor => (tensor.name === 'scale' ? { name: 'scale', shape: [1] } : tensor))
  const model = await t.throwsAsync(() => readCheckpoint(path, { tensors }), { instanceOf: MurmurError })
  t.is(model.code, 'CHECKPOINT_INVALID')
  t.regex(model.message, /to another model: expected scale \[1\], found scale \[\]$/)
  const run = await t.throwsAsync(() => readCheckpoint(path, { runId: 'beef' }), { instanceOf: MurmurError })
  t.is(run.code, 'RUN_MISMATCH')
  t.regex(run.message, /to run f00d: expected beef$/)
})

test('keeps the newest checkpoints and removes what a crash left', async t => {
  const directory = folder(t)
  writeFileSync(join(directory, 'checkpoint-0000000150.safetensors.tmp'), 'half')
  writeFileSync(join(directory, 'notes.txt'), 'mine')
  t.is(await latestCheckpoint(directory), undefined)
  for (const step of [100, 200, 300]) await writeCheckpoint(directory, state(step), { keep: 2 })
  const names = ['checkpoint-0000000200.safetensors', 'checkpoint-0000000300.safetensors', 'notes.txt']
  t.deepEqual(readdirSync(directory).toSorted(), names)
  t.is((await latestCheckpoint(directory))?.state.step, 300)
})

test('what a crash left is removed first, as it may be what fills the disk', async t => {
  const directory = folder(t)
  writeFileSync(join(directory, 'checkpoint-0000000150.safetensors.tmp'), 'half')
  mkdirSync(join(directory, 'checkpoint-0000000200.safetensors')) // so that the write fails
  await t.throwsAsync(writeCheckpoint(directory, state(200), { keep: 1 }), { code: 'STORAGE_FAILED' })
  t.deepEqual(readdirSync(directory), ['checkpoint-0000000200.safetensors'])
})

test('falls back from a damaged checkpoint to the one before it, with a warning', async t => {
  const directory = folder(t)
  await writeCheckpoint(directory, state(100), { keep: 3 })
  for (const step of [200, 300]) truncateSync((await writeCheckpoint(directory, state(step), { keep: 3 })).path, 1000)
  const found = await latestCheckpoint(directory)
  t.is(found?.state.step, 100)
  t.is(found?.problems.length, 2)
  t.regex(found?.problems[0]?.message ?? '', /checkpoint-0000000300.*cannot be used/)
  // Going on from there must not cost the good one for the sake of a newer name.
  await writeCheckpoint(directory, state(150), { keep: 1 })
  t.is((await latestCheckpoint(directory))?.state.step, 150)
})

test('does not start over when all checkpoints are damaged', async t => {
  const directory = folder(t)
  for (const step of [100, 200]) truncateSync((await writeCheckpoint(directory, state(step), { keep: 2 })).path, 50)
  for (const read of [latestCheckpoint, readCheckpoint]) {
    const error = await t.throwsAsync(() => read(directory), { instanceOf: MurmurError })
    t.is(error.code, 'CHECKPOINT_INVALID')
    t.regex(error.message, /0000000200.*nor can the 1 before it; to start over, move .* away$/)
  }
})

test('an empty folder has no checkpoint; reading one from it fails', async t => {
  const directory = folder(t)
  t.is(await latestCheckpoint(directory), undefined)
  t.is(await latestCheckpoint(join(directory, 'absent')), undefined)
  t.true(isErrorCode(await t.throwsAsync(() => readCheckpoint(directory)), 'CHECKPOINT_INVALID'))
  t.true(isErrorCode(await t.throwsAsync(() => readCheckpoint(join(directory, 'absent'))), 'STORAGE_FAILED'))
})

test('a folder that cannot be written is one clear line, and nothing is lost', async t => {
  const directory = folder(t)
  await writeCheckpoint(directory, state(100), { keep: 1 })
  const file = join(directory, 'file')
  writeFileSync(file, '')
  const error = await t.throwsAsync(() => writeCheckpoint(join(file, 'below'), state(200), { keep: 1 }), {
    instanceOf: MurmurError,
  })
  t.is(error.code, 'STORAGE_FAILED')
  t.regex(
    error.message,
    /^Could not write the checkpoint .*checkpoint-0000000200.*: part of the path is a file.*\(ENOTDIR\)$/,
  )
  t.is((await latestCheckpoint(directory))?.state.step, 100)
})

test('each disk error has its advice; other errors stay as they are', t => {
  for (const [code, says] of [
    ['ENOSPC', /disk is full: free some space/],
    ['EROFS', /read-only: choose another folder/],
    ['EACCES', /permission denied/],
    ['EWEIRD', /something odd/],
  ] as const) {
    const cause = Object.assign(new Error('something odd'), { code, syscall: 'write' })
    const error = storageError('write the checkpoint', '/x', cause) as MurmurError
    t.is(error.code, 'STORAGE_FAILED')
    t.regex(error.message, says)
    t.true(error.message.includes('/x') && error.message.includes(code))
  }
  const bug = new TypeError('bug')
  t.is(storageError('write', '/x', bug), bug)
})

test('of a model whose experts are all in the file, those count that the peer hosted', async t => {
  const directory = folder(t)
  const { tensors, length } = layoutParameters(
    ['expert-0.w', 'expert-1.w'].map(name => ({ name, shape: [2], part: name })),
  )
  const write = (step: number, hosts?: readonly string[]) =>
    writeCheckpoint(directory, state(step, { tensors, parameters: sharedFloats(length), optimizer: {}, hosts }), {
      keep: 9,
    })
  await write(1)
  t.deepEqual(await lastHosted(directory), ['expert-0', 'expert-1'])
  await write(2, ['trunk', 'expert-1'])
  t.deepEqual(await lastHosted(directory), ['expert-1'])
})

test('a checkpoint that needs more memory than the machine has is refused before it is read', async t => {
  const tensors = [{ name: 'embedding', shape: [7, 3] }]
  const { path } = await writeCheckpoint(
    folder(t),
    state(1, { tensors, parameters: sharedFloats(21), optimizer: {} }),
    { keep: 1 },
  )
  const file = readFileSync(path)
  const end = 8 + Number(file.readBigUInt64LE(0))
  const header = JSON.parse(file.toString('utf8', 8, end))
  const rows = Math.ceil(memoryLimit() / 12) + 1
  Object.assign(header.embedding, { shape: [rows, 3], data_offsets: [0, 12 * rows] })
  const json = Buffer.from(JSON.stringify(header))
  const length = Buffer.alloc(8)
  length.writeBigUInt64LE(BigInt(json.length))
  writeFileSync(path, Buffer.concat([length, json]))
  truncateSync(path, 8 + json.length + 12 * rows) // without blocks on the disk
  await t.throwsAsync(readCheckpoint(path), { code: 'USAGE', message: /needs \d.* GB of memory, and \d.* GB are free/ })
})
