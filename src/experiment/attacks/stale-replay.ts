import type { CreateAttack } from './attack.ts'

/** Claims for ever the parameters that the attacker offered first. */
export const staleReplay: CreateAttack = () => {
  const first = new Map<number, Float32Array>()
  return {
    claim(values, offset) {
      const old = first.get(offset)
      if (old) values.set(old)
      else first.set(offset, values.slice())
    },
  }
}
