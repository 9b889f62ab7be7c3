import { Generation } from '../../src/compute/generate/generation.ts'
import type { GeneratedToken, GenerationInit } from '../../src/compute/generate/token-generator.ts'
import { ScriptedGenerator } from './scripted-generator.ts'

/** Samples bytes for real. It prefers its `text`, and where that is over or forbidden, what closes a JSON value. */
export class LogitsGenerator extends ScriptedGenerator {
  override async *generate(init: GenerationInit): AsyncGenerator<GeneratedToken> {
    this.prompts.push(Buffer.from(init.prompt).toString())
    const generation = new Generation(init, { context: this.context, symbols: 256 })
    const script = Buffer.from(this.text)
    for (let at = 0; !generation.isComplete; at++) {
      const logits = new Float32Array(256)
      for (const byte of Buffer.from('",]}\\')) logits[byte] = 2.5
      if (at < script.length) logits[script[at]!] = 50
      const next = generation.read(logits)
      if (!next || (at > 0 && at === script.length)) return
      yield next
    }
  }
}
