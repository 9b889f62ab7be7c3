import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import test from 'ava'

function checkAs(version: string) {
  const pretend = `--import=data:text/javascript,Object.defineProperty(process.versions,'node',{value:'${version}'})`
  const script = join(import.meta.dirname, '../../../bin/check-node.js')
  return spawnSync(process.execPath, [pretend, script], { encoding: 'utf8' })
}

test("the system's Node is accepted if it is new enough", t => {
  for (const version of ['24.20.0', '24.100.0', '26.0.0']) t.like(checkAs(version), { status: 0, stderr: '' })
})

test('an older Node is refused in one line that says where to get another', t => {
  for (const version of ['20.30.0', '24.3.0']) {
    const { status, stderr } = checkAs(version)
    t.is(status, 3)
    t.regex(stderr, new RegExp(`^murmur: .* this is Node ${version}\\. .*nodejs\\.org\\.\n$`))
  }
})
