import { homedir } from 'node:os'
import { join } from 'node:path'

const { XDG_CACHE_HOME, MURMUR_TEST_PYTHON } = process.env

/** Where `.ci/references` installs its programs. */
export const installed: string = join(XDG_CACHE_HOME || join(homedir(), '.cache'), 'murmuration-references', 'bin')

/** An interpreter with torch, transformers, peft, tokenizers, ruff and mypy. */
export const coldPython: string = MURMUR_TEST_PYTHON || join(installed, 'python')
