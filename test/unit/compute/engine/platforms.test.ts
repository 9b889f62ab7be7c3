import test from 'ava'
import { runtimeRemedy } from '../../../../src/compute/engine/platforms.ts'

test('reinstalling is advised only where it can help', t => {
  t.regex(runtimeRemedy('darwin/arm64'), /macOS 14.*reinstall/)
  t.regex(runtimeRemedy('win32/x64'), /Visual C\+\+ Redistributable/)
  t.regex(runtimeRemedy('darwin/x64'), /^ONNX Runtime supports .* not darwin\/x64/)
})
