import { advanced, VALUE_BYTES } from './block.ts'

/** A variable with an address that moves along the axes of a loop. */
export interface Pointer {
  name: string
  /** An expression for the pointer's first value. */
  address: string
  /** The pointer's step along each axis, in elements. */
  strides: readonly number[]
}

/** Repeats statements for each place of a box, with the pointers at that place. It needs the integers `$axis0`, `$axis1` and so on. */
export function repeated(
  size: readonly number[],
  pointers: readonly Pointer[],
  statements: readonly string[],
): string[] {
  const axes = [...size.keys()].filter(axis => size[axis]! > 1)
  const addressOf = ({ address, strides }: Pointer) =>
    axes.reduce(
      (sum, axis) => `(i32.add ${sum} (i32.mul (local.get $axis${axis}) (i32.const ${strides[axis]! * VALUE_BYTES})))`,
      address,
    )
  return [
    ...axes.map(axis => `(local.set $axis${axis} (i32.const 0)) (loop`),
    ...pointers.map(pointer => `(local.set ${pointer.name} ${addressOf(pointer)})`),
    ...statements,
    ...axes.toReversed().map(axis => `(br_if 0 (i32.lt_u ${advanced(`$axis${axis}`, 1)} (i32.const ${size[axis]}))))`),
  ]
}
