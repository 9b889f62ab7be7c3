import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'

const PEER = join(import.meta.dirname, '../../../src/peer')

/** The ways in which code can tell the families of algorithms apart. */
const SIGNS = [
  /\.algorithm\b(?!['=])|\balgorithm [!=]==|\btraitsOf\b|\bgradientAveraging\b/,
  /averaging\.secure\b(?!')|runFeatures\(\w+\)\.secure/,
  /averager\??\.(shared|barriers|reduceGradient|outer)\b|\b(shared|barriers|reduceGradient|outer)\b.* = .*averager\b/,
  /\b(CommonMean|SummingAverager|Lockstep|(Averaged|Replicated|Gradient|Masked\w+)Model)\b/,
  /\b(checksum|generation) [!=]==/,
]

test('few files of peer/ know the family of the algorithm: all others ask the CommonModel or its rules', t => {
  const knowing = globSync('**/*.ts', { cwd: PEER }).filter(file => {
    const code = readFileSync(join(PEER, file), 'utf8').replace(/\/\*[\s\S]*?\*\/|\/\/.*/g, '')
    return SIGNS.some(sign => sign.test(code))
  })
  t.true(knowing.length > 0 && knowing.length <= 15, knowing.join('\n'))
})
