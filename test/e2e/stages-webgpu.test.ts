import { compareWithCpu } from '../../src/compute/trainer/trial-steps.ts'
import { deviation, setUp } from '../support/adapted-stages.ts'
import { needs } from '../support/prerequisites.ts'
import { webgpuProblem } from '../support/software-vulkan.ts'

const onWebgpu = needs(await webgpuProblem())

onWebgpu('two stages of a GPT make the same step on webgpu as on cpu', async t => {
  const { worst } = await compareWithCpu('webgpu', 'small', 1, true)
  t.log(worst)
  t.true(worst.error! > 0 && worst.error! < 1e-3) // without any difference, the CPU has computed both
})

onWebgpu('two stages on webgpu train the adapter of the unsplit model', async t => {
  const open = await setUp(t, 'text.txt')
  const [first, second] = [await open(0, { backend: 'webgpu' }), await open(1, { backend: 'webgpu' })]
  t.is(second.description.backend, 'webgpu')
  const furthest = await deviation([first, second], await open())
  t.log(furthest)
  t.true(furthest < 1e-4)
})
