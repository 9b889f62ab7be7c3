import test from 'ava'
import { onHost } from '../support/sparse-site.ts'
import { sparseWorkSuite } from './sparse-work.ts'

// test/reference/sparse-work.test.ts runs the same cases on PyTorch's arithmetic.
sparseWorkSuite(test, 'on the host', onHost(true), onHost(false))
