import type { Random } from '../../src/core/math/random.ts'
import { parseJson } from '../../src/network/messages.ts'
import { MAX_MESSAGE_BYTES } from '../../src/network/transport.ts'

/** JSON texts, of which some are no value that `JSON.stringify` writes. */
const EXTREMES = [
  ...['0', '-0', '-1', '0.5', '1e999', '-1e999', '1e-400', '1e308', '9007199254740993', '4294967296', '2147483648'],
  ...['null', 'true', '""', '[]', '{}', '"NaN"', '"\\u0000"', '"\\ud800"', '"\\u202e"', '"*"', '"constructor"'],
  ...['{"__proto__":{"polluted":1}}', '{"toString":1}', '['.repeat(5000) + ']'.repeat(5000), `"${'x'.repeat(20_000)}"`],
]

/** Stands for an extreme value until the message is text. */
const MARK = '\u0001extreme'

/** Float32 patterns: NaN, infinities, the largest, the smallest, -0. */
const PATTERNS = [0x7fc00000, 0x7f800000, 0xff800000, 0x7f7fffff, 0x00000001, 0x80000000, 0xffffffff]

type Holder = Record<string, unknown>

/** Changes messages as ill-behaved peers might, by their structure or by their bytes. The stream of random numbers decides how. */
export class Mutator {
  readonly #random: Random
  /** Parts of what others said are taken from here. */
  readonly #donors: readonly Uint8Array[]

  constructor(random: Random, donors: readonly Uint8Array[]) {
    this.#random = random
    this.#donors = donors
  }

  /** A control message or a published one. At most as long as a message may be. */
  message(original: Uint8Array): Uint8Array {
    const value = parseJson(original)
    const isObject = typeof value === 'object' && value !== null
    const changed = isObject && this.#random.next() < 0.75 ? this.#json(value as Holder) : this.bulk(original)
    return changed.subarray(0, MAX_MESSAGE_BYTES)
  }

  /** Raw bytes, or anything else that is no JSON. */
  bulk(original: Uint8Array): Uint8Array {
    const bytes = original.slice()
    const at = this.#random.integer(bytes.length + 1)
    switch (this.#random.integer(7)) {
      case 0:
        return bytes.subarray(0, at)
      case 1:
        return Buffer.concat([bytes.subarray(0, at), this.#donor()])
      case 2:
        return bytes.fill(this.#random.integer(256), at)
      case 3:
        return this.#withPatterns(bytes)
      case 4:
        return this.#donor()
      default:
        return this.#withFlippedBits(bytes)
    }
  }

  #json(message: Holder): Uint8Array {
    const places = placesIn(message)
    if (places.length === 0) return new TextEncoder().encode(this.#pick(EXTREMES))
    const { holder, key } = this.#pick(places)
    const extreme = this.#pick(EXTREMES)
    switch (this.#random.integer(6)) {
      case 0:
        delete holder[key]
        break
      case 1:
        holder[key] = this.#nudged(holder[key])
        break
      case 2: {
        const other = this.#pick(places)
        holder[key] = structuredClone(other.holder[other.key])
        break
      }
      case 3: // A key that comes twice, or that nobody knows.
        return encode(`${JSON.stringify(message).slice(0, -1)},${JSON.stringify(key)}:${extreme}}`)
      default:
        holder[key] = MARK
    }
    return encode(JSON.stringify(message).replace(JSON.stringify(MARK), () => extreme))
  }

  /** Another value of the same kind, which a schema may well take. */
  #nudged(value: unknown): unknown {
    if (typeof value === 'number') return this.#pick([value + 1, value - 1, value * 2, -value, value * 1e6, value / 3])
    if (typeof value === 'string')
      return this.#pick([value.slice(1), `${value}x`, value.repeat(3), value.toUpperCase()])
    if (Array.isArray(value)) return [...value, ...value, ...value.slice(0, 1)]
    return typeof value === 'boolean' ? !value : value
  }

  #withPatterns(bytes: Uint8Array): Uint8Array {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    for (let count = 1 + this.#random.integer(4); count > 0 && bytes.length >= 4; count--) {
      view.setUint32(4 * this.#random.integer(Math.floor(bytes.length / 4)), this.#pick(PATTERNS), true)
    }
    return bytes
  }

  #withFlippedBits(bytes: Uint8Array): Uint8Array {
    for (let count = 1 + this.#random.integer(8); count > 0 && bytes.length > 0; count--) {
      bytes[this.#random.integer(bytes.length)]! ^= 1 << this.#random.integer(8)
    }
    return bytes
  }

  #donor(): Uint8Array {
    return this.#donors.length > 0 ? this.#pick(this.#donors).slice() : new Uint8Array(this.#random.integer(64))
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.integer(items.length)]!
  }
}

function placesIn(value: unknown): { holder: Holder; key: string }[] {
  if (typeof value !== 'object' || value === null) return []
  const holder = value as Holder
  return Object.keys(holder).flatMap(key => [{ holder, key }, ...placesIn(holder[key])])
}

const encode = (text: string): Uint8Array => new TextEncoder().encode(text)
