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

/** Memory of one size and kind that is free. */
type Shelf = Uint8Array[]

export class BytePool {
  readonly #keptBytesMax: number
  /** By the exponent of their size, which is a power of two. */
  readonly #free: Shelf[] = []
  readonly #freeAligned: Shelf[] = []
  /** Given out and not back yet, with where it belongs. */
  readonly #out = new WeakMap<ArrayBufferLike, { readonly memory: Uint8Array; readonly shelf: Shelf }>()
  #keptBytes = 0

  constructor(keptBytesMax: number) {
    this.#keptBytesMax = keptBytesMax
  }

  /** `length` bytes with any content. */
  take(length: number): Uint8Array {
    if (length < smallestBytes || length > largestBytes) return unwritten(length)
    return this.#take(length, this.#free, unwritten)
  }

  /** The same as a read past the page cache needs it. `make` gives such memory, each with a buffer of its own. */
  takeAligned(length: number, make: (size: number) => Uint8Array): Uint8Array {
    return this.#take(length, this.#freeAligned, make)
  }

  #take(length: number, shelves: Shelf[], make: (size: number) => Uint8Array): Uint8Array {
    const exponent = 32 - Math.clz32(Math.max(length, smallestBytes) - 1)
    const shelf = shelves[exponent] ?? []
    shelves[exponent] = shelf
    const known = shelf.pop()
    this.#keptBytes -= known?.length ?? 0
    const memory = known ?? make(2 ** exponent)
    this.#out.set(memory.buffer, { memory, shelf })
    return new Uint8Array(memory.buffer, memory.byteOffset, length)
  }

  /** The memory that `piece` is a part of is not looked at any more. Memory of another origin is left alone. */
  giveBack({ buffer }: Uint8Array): void {
    const out = this.#out.get(buffer)
    if (out === undefined) return
    this.#out.delete(buffer)
    this.#keptBytes += out.memory.length
    out.shelf.push(out.memory)
    if (this.#keptBytes > this.#keptBytesMax) this.#makeRoom(out.shelf)
  }

  /** Other kinds go first: what one burst has left must not keep out what is in use now. */
  #makeRoom(inUse: Shelf): void {
    const others = [...this.#free, ...this.#freeAligned].filter((shelf) => shelf !== undefined && shelf !== inUse)
    for (const shelf of [...others, inUse]) {
      while (this.#keptBytes > this.#keptBytesMax && shelf.length > 0) this.#keptBytes -= shelf.pop()?.length ?? 0
    }
  }
}

/** The pool of this process: what drivers receive and disks read goes through it. */
export const pieceMemory: BytePool = new BytePool(32 * 1024 * 1024)
