/**
 * A buffer pool for chunk data in transit. Fresh buffers make V8 mark its whole heap every few dozen megabytes, which
 * costs more than moving the bytes.
 *
 * Invariants: the pool's size is limited. A buffer has one user at a time, even if it is returned twice. Returning is
 * optional: an unreturned buffer is garbage collected.
 */

/** Smaller pieces are left to the allocator. */
const smallestBytes = 16 * 1024
const largestBytesDefault = 1024 * 1024

/** Allocates `size` bytes, uninitialized where the platform allows. The caller must overwrite all of them. */
export const allocateUninitialized: (size: number) => Uint8Array =
  typeof Buffer === 'undefined' ? (size) => new Uint8Array(size) : (size) => Buffer.allocUnsafeSlow(size)

/**
 * Frees bytes that have a buffer to themselves and no other user. The next allocation then reuses memory that is in the
 * CPU's cache, which halves the cost of decrypting a block. Node.js 20 leaves them to the garbage collector.
 */
export function discard({ buffer, byteLength }: Uint8Array): void {
  if (byteLength < smallestBytes || byteLength !== buffer.byteLength) return
  ;(buffer as { transfer?(length: number): unknown }).transfer?.(0)
}

/** Free buffers of one size and alignment. */
type FreeList = Pooled[]

interface Pooled {
  readonly memory: Uint8Array
  readonly shelf: FreeList
  isTaken: boolean
}

export class BytePool {
  readonly #keptBytesMax: number
  readonly #largestBytes: number
  /** Indexed by log2 of the buffer size. */
  readonly #free: FreeList[] = []
  readonly #freeAligned: FreeList[] = []
  readonly #own = new WeakMap<ArrayBufferLike, Pooled>()
  #keptBytes = 0

  constructor(keptBytesMax: number, largestBytes: number = largestBytesDefault) {
    this.#largestBytes = largestBytes
    this.#keptBytesMax = keptBytesMax
  }

  /** Returns `length` uninitialized bytes. */
  take(length: number): Uint8Array {
    if (length < smallestBytes || length > this.#largestBytes) return allocateUninitialized(length)
    return this.#take(length, this.#free, allocateUninitialized)
  }

  /** Like `take`, but aligned for direct I/O. `make` allocates such memory, each with its own ArrayBuffer. */
  takeAligned(length: number, make: (size: number) => Uint8Array): Uint8Array {
    return this.#take(length, this.#freeAligned, make)
  }

  #take(length: number, shelves: FreeList[], make: (size: number) => Uint8Array): Uint8Array {
    const exponent = 32 - Math.clz32(Math.max(length, smallestBytes) - 1)
    const shelf = shelves[exponent] ?? []
    shelves[exponent] = shelf
    const known = shelf.pop()
    const memory = known?.memory ?? make(2 ** exponent)
    if (known === undefined) this.#own.set(memory.buffer, { memory, shelf, isTaken: true })
    else {
      known.isTaken = true
      this.#keptBytes -= memory.length
    }
    return new Uint8Array(memory.buffer, memory.byteOffset, length)
  }

  /** Returns the whole buffer that contains this piece. False for a buffer from elsewhere, which is ignored. */
  giveBack({ buffer }: Uint8Array): boolean {
    const pooled = this.#own.get(buffer)
    if (pooled === undefined) return false
    if (!pooled.isTaken) return true
    pooled.isTaken = false
    this.#keptBytes += pooled.memory.length
    pooled.shelf.push(pooled)
    if (this.#keptBytes > this.#keptBytesMax) this.#makeRoom(pooled.shelf)
    return true
  }

  /** Leaves all free buffers to the garbage collector. */
  clear(): void {
    for (const shelf of [...this.#free, ...this.#freeAligned]) shelf?.splice(0)
    this.#keptBytes = 0
  }

  /** Evicts other sizes first, so that the leftovers of a burst do not displace the size in use. */
  #makeRoom(inUse: FreeList): void {
    const others = [...this.#free, ...this.#freeAligned].filter((shelf) => shelf !== undefined && shelf !== inUse)
    for (const shelf of [...others, inUse]) {
      while (this.#keptBytes > this.#keptBytesMax && shelf.length > 0)
        this.#keptBytes -= shelf.pop()?.memory.length ?? 0
    }
  }
}

/** The process-wide pool for network receives and disk reads. */
export const pieceMemory: BytePool = new BytePool(32 * 1024 * 1024)
