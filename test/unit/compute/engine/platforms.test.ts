import test from 'ava'
import { runtimeRemedy } from '../../../../src/compute/engine/platforms.ts'

test('reinstalling is advised only where it can help', t => {
  t.regex(runtimeRemedy('darwin/arm64'), /reinstall/)
  t.regex(runtimeRemedy('darwin/x64'), /^ONNX Runtime supports .* not darwin\/x64/)
})
