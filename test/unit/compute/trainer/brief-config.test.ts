import test from 'ava'
import { createOptimizer } from '../../../../src/compute/optim/registry.ts'
import { type BriefConfig, withOptimizerDefaults } from '../../../../src/compute/trainer/brief-config.ts'

test('an optimizer gets the defaults of the settings that a program leaves out', t => {
  const written = { kind: 'adamw', learningRate: 0.01, beta2: 0.5 } as const
  const config = { optimizer: { ...written, beta1: undefined } } as BriefConfig
  t.deepEqual(withOptimizerDefaults(config).optimizer, createOptimizer.settings.parse(written))
})
