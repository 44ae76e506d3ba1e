/**
 * The block function of MD5 (RFC 1321, section 3.4) as a WebAssembly module. It is assembled here because its 64 steps
 * must be unrolled, once for 32-bit words and once for vectors of four.
 */

type Code = readonly (number | Code)[]

/** The words A, B, C and D. Each is a vector with one 32-bit lane for each input. */
export const stateAt = 0
/** The 64 constants of the steps, each in all lanes of a vector. */
export const constantsAt = 64
export const vectorBytes = 16
export const blockBytes = 64

/** `bytes` is a positive multiple of `blockBytes`. The offsets are those of the inputs. */
export type Md5Kernel = Record<'one' | 'four', (bytes: number, ...offsets: number[]) => void>

/** LEB128 of a number that is not negative. It is valid as both a signed and an unsigned one. */
function leb(value: number): Code {
  return value < 64 ? [value] : [0x80 | (value & 0x7f), leb(value >> 7)]
}

function flatten(code: Code): number[] {
  return code.flatMap((part) => (typeof part === 'number' ? part : flatten(part)))
}

const times = (count: number, make: (i: number) => Code): Code => Array.from({ length: count }, (_, i) => make(i))
const list = (items: Code): Code => [leb(items.length), items]
const sized = (...code: Code): Code => list(flatten(code))
const name = (text: string): Code => list([...Buffer.from(text)])
const get = (local: number): Code => [0x20, local]
const set = (local: number): Code => [0x21, local]
const constant = (value: number): Code => [0x41, leb(value)]
const simd = (opcode: number): Code => [0xfd, leb(opcode)]
/** A load or store at `offset` from an address on the stack, with no promise of alignment. */
const access = (opcode: Code, offset: number): Code => [opcode, 0, leb(offset)]

/** The first index of each group. The first five are the parameters. */
const locals = { bytes: 0, inputs: 1, state: 5, words: 9, spare: 25, end: 29 } as const

interface Instructions extends Record<'type' | 'load' | 'store' | 'add' | 'and' | 'or' | 'xor' | 'not', Code> {
  readonly lanes: number
  rotateLeft(bits: number): Code
  /** Runs before the steps of a block. */
  readonly readBlock: Code
  word(index: number): Code
}

const scalar: Instructions = {
  lanes: 1,
  type: [0x7f],
  load: [0x28],
  store: [0x36],
  add: [0x6a],
  and: [0x71],
  or: [0x72],
  xor: [0x73],
  not: [0x41, 0x7f, 0x73],
  rotateLeft: (bits) => [constant(bits), 0x77],
  readBlock: [],
  word: (index) => [get(locals.inputs), access(scalar.load, 4 * index)],
}

/** Interleaves the lanes of four vectors. Doing that twice transposes them. */
function interleave(from: number, to: number): Code {
  const shuffle = (lanes: number[]): Code => [simd(0x0d), lanes.map((lane) => times(4, (byte) => [4 * lane + byte]))]
  return times(4, (i) => [
    [get(from + (i >> 1)), get(from + (i >> 1) + 2)],
    [shuffle(i % 2 === 0 ? [0, 4, 1, 5] : [2, 6, 3, 7]), set(to + i)],
  ])
}

const [loadVector, orVectors, shiftLeft, shiftRight] = [simd(0x00), simd(0x50), simd(0xab), simd(0xad)]

const vector: Instructions = {
  lanes: 4,
  type: [0x7b],
  load: loadVector,
  store: simd(0x0b),
  add: simd(0xae),
  and: simd(0x4e),
  or: orVectors,
  xor: simd(0x51),
  not: simd(0x4d),
  rotateLeft: (bits) => [
    [set(locals.spare), get(locals.spare), constant(bits), shiftLeft],
    [get(locals.spare), constant(32 - bits), shiftRight, orVectors],
  ],
  readBlock: times(4, (quarter) => {
    const words = locals.words + 4 * quarter
    return [
      times(4, (lane) => [get(locals.inputs + lane), access(loadVector, quarter * vectorBytes), set(words + lane)]),
      interleave(words, locals.spare),
      interleave(locals.spare, words),
    ]
  }),
  word: (index) => get(locals.words + index),
}

/** Four for each round. */
const rotations = [7, 12, 17, 22, 5, 9, 14, 20, 4, 11, 16, 23, 6, 10, 15, 21]

function step({ load, add, and, or, xor, not, rotateLeft, word }: Instructions, i: number): Code {
  const round = i >> 4
  const state = (n: number): number => locals.state + ((n - i) & 3)
  const [a, b, c, d] = [get(state(0)), get(state(1)), get(state(2)), get(state(3))]
  // F, G, H and I. Each uses b as late as it can, because b is the result of the previous step.
  const addFunction = [
    [c, d, xor, b, and, d, xor, add],
    [d, not, c, and, add, d, b, and, add],
    [c, d, xor, b, xor, add],
    [d, not, b, or, c, xor, add],
  ][round] as Code
  const index = [i, 5 * i + 1, 3 * i + 5, 7 * i][round] as number
  return [
    [word(index % 16), constant(0), access(load, constantsAt + i * vectorBytes), add, a, add, addFunction],
    [rotateLeft(rotations[4 * round + (i % 4)] as number), b, add, set(state(0))],
  ]
}

function functionBody(instructions: Instructions): Code {
  const { type, lanes, load, store, add, readBlock } = instructions
  const [loop, repeatIf, subtract, end] = [[0x03, 0x40], [0x0d, 0], 0x6b, 0x0b]
  const stored = (i: number): Code => [constant(0), access(load, stateAt + i * vectorBytes)]
  return sized(
    list([[locals.end - locals.state, type]]),
    loop,
    readBlock,
    times(4, (i) => [stored(i), set(locals.state + i)]),
    times(64, (i) => step(instructions, i)),
    times(4, (i) => [constant(0), stored(i), get(locals.state + i), add, access(store, stateAt + i * vectorBytes)]),
    times(lanes, (i) => [get(locals.inputs + i), constant(blockBytes), scalar.add, set(locals.inputs + i)]),
    [get(locals.bytes), constant(blockBytes), subtract, set(locals.bytes)],
    [get(locals.bytes), repeatIf, end, end],
  )
}

/** The module imports the shared memory `env.memory`, and exports an `Md5Kernel`. */
export function assembleMd5Kernel(): Uint8Array {
  const section = (id: number, ...items: Code): Code => [id, sized(list(items))]
  const header = [0, ...Buffer.from('asm'), 1, 0, 0, 0]
  const types = section(1, [0x60, list(times(locals.state, () => scalar.type)), list([])])
  const sharedMemoryOfAnySize = [0x02, 0x03, leb(1), leb(65_536)]
  const imports = section(2, [name('env'), name('memory'), sharedMemoryOfAnySize])
  const functions = section(3, 0, 0)
  const exports = section(7, [name('one'), 0, 0], [name('four'), 0, 1])
  const code = section(10, functionBody(scalar), functionBody(vector))
  return Uint8Array.from(flatten([header, types, imports, functions, exports, code]))
}
