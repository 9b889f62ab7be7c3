import { execSync } from 'node:child_process'
import { appendFileSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { missingLibraries, runtimeFolder } from '../../../../src/compute/engine/cuda-libraries.ts'
import { compareWithCpu, type Trial, worstDeviation } from '../../../../src/compute/trainer/trial-steps.ts'
import { stepFinding } from '../../../../src/tasks/doctor/check-backends.ts'
import { INSTALL_COMMANDS } from '../../../../src/tasks/doctor/probe-backends.ts'
import { optional } from '../../../support/prerequisites.ts'

const onLinux = optional(process.platform === 'linux' && process.arch === 'x64' ? undefined : 'CUDA needs Linux x64')
const LIBRARIES = 'bin/napi-v6/linux/x64'

function temporaryFolder(t: ExecutionContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'murmur-doctor-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  return folder
}

test('the manual and doctor give the same install commands', t => {
  const lines = readFileSync('docs/guides/backends.md', 'utf8').split(/\r?\n/)
  for (const command of Object.values(INSTALL_COMMANDS)) t.true(lines.includes(command), command)
})

onLinux("the CUDA command makes ONNX Runtime's installer replace the empty placeholders", t => {
  const cwd = temporaryFolder(t)
  const copy = join(cwd, 'node_modules/onnxruntime-node')
  cpSync(join(runtimeFolder()!, 'script'), join(copy, 'script'), { recursive: true })
  mkdirSync(join(copy, LIBRARIES), { recursive: true })
  for (const name of ['cuda', 'shared', 'tensorrt'])
    writeFileSync(join(copy, LIBRARIES, `libonnxruntime_providers_${name}.so`), '')
  const listInsteadOfDownloading = '\nmodule.exports.installPackages = (_, files) => console.log(files)'
  appendFileSync(join(copy, 'script/install-utils.js'), listInsteadOfDownloading)
  const NODE_PATH = [join(runtimeFolder()!, 'node_modules'), dirname(runtimeFolder()!)].join(delimiter)
  const env = { PATH: dirname(process.execPath), NODE_PATH }

  t.regex(execSync(INSTALL_COMMANDS.cuda, { cwd, env, encoding: 'utf8' }), /libonnxruntime_providers_cuda\.so/)
})

onLinux('missing libraries are named, whether linked or opened on demand', t => {
  const binding = join(runtimeFolder()!, LIBRARIES, 'onnxruntime_binding.node')
  const strayed = join(temporaryFolder(t), 'binding.node')
  cpSync(binding, strayed)

  t.deepEqual(missingLibraries(binding, 'libm.so.6'), [])
  t.deepEqual(missingLibraries(strayed, 'libabsent.so.9'), ['libonnxruntime.so.1', 'libabsent.so.9'])
})

test('a step on another backend matches the CPU up to rounding', async t => {
  const value = await compareWithCpu('javascript', 'small', 1)
  t.true(value.worst.error! > 0 && value.worst.error! < 1e-4)
  t.regex(stepFinding('javascript', { value }).found, /^matches cpu within \de-\d; [\d,.]+ tokens\/s \(cpu: [\d,.]+\)/)
})

test('verification names what a backend got wrong, however small the tensor', t => {
  const trial = (bias: number, loss = 5): Trial => ({
    loss,
    gradientNorm: 1,
    tokensPerSecond: 1,
    updates: new Map([
      ['weight', new Float32Array(1000).fill(1)],
      ['bias', Float32Array.of(bias)],
    ]),
  })
  const verify = (actual: Trial) => {
    const worst = worstDeviation(actual, trial(0.001))
    return stepFinding('cuda', { value: { worst, parameters: 1001, tokensPerSecond: 1, cpuTokensPerSecond: 1 } })
  }

  t.like(verify(trial(0.001002)), { status: 'ok' })
  t.like(verify(trial(0.0015)), { status: 'problem', found: 'bias differs from cpu by 50.0%' })
  t.like(verify(trial(Number.NaN)), { status: 'problem', found: 'bias is not finite' })
  t.like(verify(trial(0.001, 6)), { status: 'problem', found: 'the loss differs from cpu by 20.0%' })
  t.like(stepFinding('cuda', { reason: 'the process died (SIGSEGV)' }), { status: 'problem' })
})
