/**
 * MD5 of up to four inputs at once. Each step of MD5 waits for the previous one, so one input leaves most of a core
 * unused. Four inputs in the lanes of a vector take little longer than one.
 */

import { assembleMd5Kernel, blockBytes, constantsAt, type Md5Kernel, stateAt, vectorBytes } from './md5-kernel.ts'

export interface SharedMemory {
  readonly buffer: SharedArrayBuffer
}

/** The part of the global that is used here. Its own types come only with those of the DOM. */
declare const WebAssembly: {
  Module: new (bytes: Uint8Array) => object
  Instance: new (module: object, imports: object) => { readonly exports: Md5Kernel }
}

export const md5Lanes = 4
const paddingAt = constantsAt + 64 * vectorBytes
const lengthBytes = 8

export class Md5State {
  readonly words: Int32Array = Int32Array.of(0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476)
  bytes = 0
}

export interface Md5Input {
  readonly md5: Md5State
  readonly offset: number
}

export class ParallelMd5 {
  readonly #kernel: Md5Kernel
  readonly #memory: Buffer

  /** It overwrites the first 2 KiB of `memory`. Throws unless that is a WebAssembly memory and the CPU has SIMD. */
  constructor(memory: SharedMemory) {
    this.#kernel = new WebAssembly.Instance(new WebAssembly.Module(assembleMd5Kernel()), { env: { memory } }).exports
    this.#memory = Buffer.from(memory.buffer)
    for (let i = 0; i < 64 * md5Lanes; i++) {
      const sine = Math.sin(Math.floor(i / md5Lanes) + 1)
      this.#memory.writeUInt32LE(Math.floor(2 ** 32 * Math.abs(sine)), constantsAt + 4 * i)
    }
  }

  /** Hashes the whole blocks within the next `bytesMax` of each input. Returns their length. */
  update(inputs: readonly Md5Input[], bytesMax: number): number {
    const bytes = bytesMax - (bytesMax % blockBytes)
    if (bytes === 0) return 0
    const memory = this.#memory
    inputs.forEach(({ md5: { words } }, lane) => {
      for (let i = 0; i < 4; i++) memory.writeInt32LE(words[i] as number, stateAt + i * vectorBytes + 4 * lane)
    })
    // An unused lane repeats the first input, which is in the cache.
    const offset = (lane: number): number => (inputs[lane] ?? inputs[0])?.offset ?? 0
    this.#kernel[inputs.length === 1 ? 'one' : 'four'](bytes, offset(0), offset(1), offset(2), offset(3))
    inputs.forEach(({ md5 }, lane) => {
      for (let i = 0; i < 4; i++) md5.words[i] = memory.readInt32LE(stateAt + i * vectorBytes + 4 * lane)
      md5.bytes += bytes
    })
    return bytes
  }

  /** Ends an input with its last `bytes`, which are fewer than a block. Returns the digest in hex. */
  digest({ md5, offset }: Md5Input, bytes: number): string {
    const blocks = bytes < blockBytes - lengthBytes ? 1 : 2
    const padded = this.#memory.subarray(paddingAt, paddingAt + blocks * blockBytes).fill(0)
    padded.set(this.#memory.subarray(offset, offset + bytes))
    padded[bytes] = 0x80
    padded.writeBigUInt64LE(8n * BigInt(md5.bytes + bytes), padded.length - lengthBytes)
    this.update([{ md5, offset: paddingAt }], padded.length)
    md5.words.forEach((word, i) => padded.writeInt32LE(word, 4 * i))
    return padded.toString('hex', 0, md5.words.byteLength)
  }
}
