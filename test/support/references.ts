import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter, resolve } from 'node:path'
import { promisify } from 'node:util'
import { type DeclareTest, needs } from './prerequisites.ts'
import { coldPython, installed } from './python-path.ts'

const { MURMUR_TEST_FORKING_PYTHON, MURMUR_TEST_LLAMA_CPP, PATH = '' } = process.env

/** Under test/suites/main.ts, its programs begin with torch, transformers and PEFT imported. */
export const python: string = MURMUR_TEST_FORKING_PYTHON || coldPython

/** The environment in which `--backend pytorch` runs this checkout's worker. */
export const PYTORCH_ON_CPU = {
  MURMUR_PYTHON: python,
  PYTHONPATH: resolve(import.meta.dirname, '../../python/src'),
  CUDA_VISIBLE_DEVICES: '',
  OMP_NUM_THREADS: '1',
}

/** The path of a program of llama.cpp, such as `llama-server`. */
export const llamaCpp = (program: string): string => resolve(MURMUR_TEST_LLAMA_CPP || installed, program)

function missing(program: string, variable: string): string | undefined {
  const isFound = ['.', ...PATH.split(delimiter)].some(folder => existsSync(resolve(folder, program)))
  return isFound ? undefined : `${program} is missing: run .ci/references, or set ${variable}`
}

const noPython = missing(coldPython, 'MURMUR_TEST_PYTHON')

export const withPython: DeclareTest = needs(noPython)
/** Needs Python too, which downloads the models. */
export const withLlamaCpp: DeclareTest = needs(missing(llamaCpp('llama-server'), 'MURMUR_TEST_LLAMA_CPP') ?? noPython)

/** Runs a script of test/reference that reads JSON from stdin and prints JSON. Rejects with its stderr if it fails. */
export async function runPython<Output>(script: string, input: unknown): Promise<Output> {
  const running = promisify(execFile)(python, ['-X', 'utf8', resolve(import.meta.dirname, '../reference', script)], {
    maxBuffer: 1 << 29,
    // Idle OpenMP threads spin, which is slow on a machine that runs other tests.
    env: { OMP_NUM_THREADS: '1', ...process.env },
  })
  running.child.stdin?.on('error', () => {}).end(JSON.stringify(input)) // an early exit is reported below
  return JSON.parse((await running).stdout)
}

export const SMOL_LM = 'HuggingFaceTB/SmolLM2-135M-Instruct'

/** The folder of a Hub model in Hugging Face's cache, downloaded by Hugging Face's own client. */
export async function hubFolder(repository: string, { weights = true }: { weights?: boolean } = {}): Promise<string> {
  return await runPython('download_model.py', { repository, weights })
}
