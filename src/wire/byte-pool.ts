/**
 * Memory for pieces of chunks on their way, used again: fresh memory has to be mapped and collected, and V8 marks its whole heap
 * for every few dozen megabytes of it, which costs more than moving the bytes.
 *
 * Invariants: what is kept for later is bounded; memory is given out to one at a time, however often it is given back. Who
 * keeps a piece, or forgets it, need not give it back: it is collected like any other.
 */

/** Smaller pieces are left to the allocator. */
const smallestBytes = 16 * 1024
const largestBytes = 1024 * 1024

/** `size` bytes with any content, where that can be had; all of them are to be written. */
export const unwritten: (size: number) => Uint8Array =
  typeof Buffer === 'undefined' ? (size) => new Uint8Array(size) : (size) => Buffer.allocUnsafeSlow(size)

/** V8 maps memory that may be resized by whole pages, so it begins with one. Whoever relies on that tries it first. */
export function pageAligned(size: number): ArrayBuffer {
  return new ArrayBuffer(size, { maxByteLength: size })
}

export class BytePool {
  readonly #keptBytesMax: number
  /** By the exponent of their size, which is a power of two. */
  readonly #free: ArrayBufferLike[][] = []
  readonly #freeAligned: ArrayBufferLike[][] = []
  /** Given out and not back yet, with where it belongs. */
  readonly #out = new WeakMap<ArrayBufferLike, ArrayBufferLike[]>()
  #keptBytes = 0

  constructor(keptBytesMax: number) {
    this.#keptBytesMax = keptBytesMax
  }

  /** `length` bytes with any content. */
  take(length: number): Uint8Array {
    if (length < smallestBytes || length > largestBytes) return unwritten(length)
    return this.#take(length, this.#free, (size) => unwritten(size).buffer)
  }

  /** The same at the beginning of a page, as a read past the page cache needs it. */
  takeAligned(length: number): Uint8Array {
    return this.#take(length, this.#freeAligned, pageAligned)
  }

  #take(length: number, shelves: ArrayBufferLike[][], make: (size: number) => ArrayBufferLike): Uint8Array {
    const exponent = 32 - Math.clz32(Math.max(length, smallestBytes) - 1)
    const shelf = shelves[exponent] ?? []
    shelves[exponent] = shelf
    const known = shelf.pop()
    this.#keptBytes -= known?.byteLength ?? 0
    const buffer = known ?? make(2 ** exponent)
    this.#out.set(buffer, shelf)
    return new Uint8Array(buffer, 0, length)
  }

  /** The memory that `piece` is a part of is not looked at any more. Memory of another origin is left alone. */
  giveBack(piece: Uint8Array): void {
    const { buffer } = piece
    const shelf = this.#out.get(buffer)
    if (shelf === undefined) return
    this.#out.delete(buffer)
    this.#keptBytes += buffer.byteLength
    shelf.push(buffer)
    if (this.#keptBytes > this.#keptBytesMax) this.#makeRoom(shelf)
  }

  /** Other kinds go first: what one burst has left must not keep out what is in use now. */
  #makeRoom(inUse: ArrayBufferLike[]): void {
    const others = [...this.#free, ...this.#freeAligned].filter((shelf) => shelf !== undefined && shelf !== inUse)
    for (const shelf of [...others, inUse]) {
      while (this.#keptBytes > this.#keptBytesMax && shelf.length > 0) this.#keptBytes -= shelf.pop()?.byteLength ?? 0
    }
  }
}

/** The pool of this process: what drivers receive and disks read goes through it. */
export const pieceMemory: BytePool = new BytePool(32 * 1024 * 1024)
