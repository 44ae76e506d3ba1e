/**
 * What a node takes on at once, over all its clients together: operations, bytes that wait for room in an arena, bytes on
 * their way out. What is above is refused with OVERLOADED, or waits with who asked for it.
 */

import { WaitQueue } from '../../base/async/wait-queue.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'

/** Puts and gets of all clients; each costs a few hundred bytes to a few KiB beside its content. */
const operationsMax = 8192
/** Bytes that came for puts which still wait for room in an arena. */
const waitingBytesMax = 32 * 1024 * 1024
/** Bytes read for clients that have not taken them yet: what thousands of them can make a node hold by not reading. */
const sendingBytesMax = 128 * 1024 * 1024
/** Beside them, for short reads alone. */
const shortRoomBytes = 8 * 1024 * 1024
/** Nobody got room on a disk for so long: to wait on would hold up whatever else the client asks of this node. */
const stuckMs = 2000
/** Chunks of which so much came lately are on their way: their room will be free soon. */
const movingBytes = 1024 * 1024
/** A lack that nobody met for so long is over. */
const forgetMs = 5000

/** A count with an upper bound. */
export class Bound {
  #left: number

  constructor(max: number) {
    this.#left = max
  }

  get left(): number {
    return this.#left
  }

  /** False when there is not so much left. */
  take(amount: number): boolean {
    if (amount > this.#left) return false
    this.#left -= amount
    return true
  }

  giveBack(amount: number): void {
    this.#left += amount
  }
}

/** True for a read of a block, or of as much across two: it waits behind no long one. */
export function isShortRead(bytes: number): boolean {
  return bytes <= 2 * limits.blockBytes
}

/**
 * A bound on bytes that one waits for, first come first served. Short reads come before the others and have some room that those do not
 * get. Whoever gives up still gets its turn, and gives it back.
 */
export class SendRoom {
  readonly #bound = new Bound(sendingBytesMax + shortRoomBytes)
  readonly #short = new WaitQueue((bytes) => this.#tryTake(bytes, 0))
  readonly #long = new WaitQueue((bytes) => this.#tryTake(bytes, shortRoomBytes))

  /** False when half of it is taken: then nobody should take more than he needs to get on. */
  get isPlenty(): boolean {
    return this.#bound.left >= sendingBytesMax / 2 + shortRoomBytes
  }

  /** True while somebody waits: who holds room and does nothing with it is in the way. */
  get isCrowded(): boolean {
    return this.#short.length + this.#long.length > 0
  }

  /** Takes `bytes`, now (undefined) or when the promise resolves. */
  take(bytes: number, isShort: boolean): Promise<unknown> | undefined {
    const queue = isShort ? this.#short : this.#long
    return queue.tryAcquire(bytes) ? undefined : queue.wait(bytes)
  }

  giveBack(bytes: number): void {
    this.#bound.giveBack(bytes)
    this.#short.serve()
    this.#long.serve()
  }

  #tryTake(bytes: number, reserveBytes: number): true | undefined {
    return this.#bound.left - bytes >= reserveBytes && this.#bound.take(bytes) ? true : undefined
  }
}

/** Tells a disk whose arena nobody gets room in from one that is only busy. */
export class RoomWatch {
  #sinceMs = Number.NEGATIVE_INFINITY
  #lackedMs = Number.NEGATIVE_INFINITY
  #movedBytes = 0

  /** Bytes came for a chunk that has room. It is the disk that is stuck when none do, and not who sends or reads them. */
  moved(bytes: number): void {
    this.#movedBytes += bytes
    if (this.#movedBytes < movingBytes) return
    this.#movedBytes = 0
    this.given()
  }

  /** Somebody finds no room, or still has none. True when to wait for it is of no use now. */
  lacks(nowMs: number): boolean {
    if (nowMs - this.#lackedMs > forgetMs) this.#sinceMs = nowMs
    this.#lackedMs = nowMs
    return nowMs - this.#sinceMs >= stuckMs
  }

  /** Somebody got room, or was told at once that there is none on the disk itself. */
  given(): void {
    this.#lackedMs = Number.NEGATIVE_INFINITY
  }
}

/** The bounds of one node. */
export class Admission {
  readonly operations = new Bound(operationsMax)
  readonly waitingBytes = new Bound(waitingBytesMax)
  readonly sending = new SendRoom()

  /** True while who holds room or operations and does nothing with them is in the way. */
  get isCrowded(): boolean {
    return this.sending.isCrowded || this.operations.left < operationsMax / 8
  }

  /** Counts one operation, until `operations.giveBack(1)`. Throws OVERLOADED. */
  begin(): void {
    if (!this.operations.take(1)) throw overloaded(`this node works on ${operationsMax} operations already`)
  }
}

/** The refusal of what does not fit; the client tries again a little later, or elsewhere. */
export function overloaded(why: string, retryAfterMs = 100): StoreError {
  return new StoreError('OVERLOADED', `${why}: try again later, or another node`, { details: { retryAfterMs } })
}

/** The refusal of a whole Chunks stream. */
export function noMoreStreams(code: 'OVERLOADED' | 'SHUTTING_DOWN'): StoreError {
  return new StoreError(code, 'chunk stream: this node takes no more streams now; use another one')
}
