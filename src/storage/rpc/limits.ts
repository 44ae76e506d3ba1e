/**
 * Node-wide limits on operations, bytes waiting for an arena, and bytes being sent. Requests above a limit wait or are
 * refused with OVERLOADED.
 */

import { WaitQueue } from '../../base/async/wait-queue.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'

/** Puts and gets of all clients; each costs a few hundred bytes to a few KiB beside its content. */
const operationsMax = 8192
/** Received bytes of puts that are waiting for arena space. */
const waitingBytesMax = 32 * 1024 * 1024
/** Bytes read from disk that clients have not consumed. Caps the memory that stalled readers can pin. */
const sendingBytesMax = 128 * 1024 * 1024
/** Additional send budget for short reads only. */
const shortReserveBytes = 8 * 1024 * 1024
/** An arena that admitted no put for this long is stuck. Further waiting would block the client's other requests. */
const stuckMs = 2000
/** Receiving this many bytes for admitted puts counts as progress: their slots will be free soon. */
const movingBytes = 1024 * 1024
/** A shortage ends if no put has hit it for this long. */
const forgetMs = 5000

/** A count with an upper bound. */
export class Limit {
  #left: number

  constructor(max: number) {
    this.#left = max
  }

  get left(): number {
    return this.#left
  }

  take(amount: number): boolean {
    if (amount > this.#left) return false
    this.#left -= amount
    return true
  }

  giveBack(amount: number): void {
    this.#left += amount
  }
}

/** True for a read of at most two blocks. Short reads never wait behind long ones. */
export function isShortRead(bytes: number): boolean {
  return bytes <= 2 * limits.blockBytes
}

/**
 * A first-come, first-served budget of bytes being sent. Short reads go first and have a reserve of their own. Waits
 * cannot be cancelled: a cancelled request still gets its bytes and must return them.
 */
export class SendBudget {
  readonly #limit = new Limit(sendingBytesMax + shortReserveBytes)
  readonly #short = new WaitQueue((bytes) => this.#tryTake(bytes, 0))
  readonly #long = new WaitQueue((bytes) => this.#tryTake(bytes, shortReserveBytes))

  /** False once half the budget is taken. Callers should then take only the minimum. */
  get isPlenty(): boolean {
    return this.#limit.left >= sendingBytesMax / 2 + shortReserveBytes
  }

  /** True while a request waits for budget. */
  get isContended(): boolean {
    return this.#short.length + this.#long.length > 0
  }

  /** Takes `bytes`, now (undefined) or when the promise resolves. */
  take(bytes: number, isShort: boolean): Promise<unknown> | undefined {
    const queue = isShort ? this.#short : this.#long
    return queue.tryAcquire(bytes) ? undefined : queue.wait(bytes)
  }

  giveBack(bytes: number): void {
    this.#limit.giveBack(bytes)
    this.#short.serve()
    this.#long.serve()
  }

  #tryTake(bytes: number, reserveBytes: number): true | undefined {
    return this.#limit.left - bytes >= reserveBytes && this.#limit.take(bytes) ? true : undefined
  }
}

/** Distinguishes a stuck arena from a busy one. */
export class ArenaStallDetector {
  #sinceMs = Number.NEGATIVE_INFINITY
  #lackedMs = Number.NEGATIVE_INFINITY
  #movedBytes = 0

  /** Records bytes received for an admitted put. While they flow, the disk is not stuck. */
  moved(bytes: number): void {
    this.#movedBytes += bytes
    if (this.#movedBytes < movingBytes) return
    this.#movedBytes = 0
    this.recordAdmission()
  }

  /** Records that a put found no space. Returns true if the arena is stuck. */
  recordShortage(nowMs: number): boolean {
    if (nowMs - this.#lackedMs > forgetMs) this.#sinceMs = nowMs
    this.#lackedMs = nowMs
    return nowMs - this.#sinceMs >= stuckMs
  }

  /** Records that a put was admitted, or was refused at once for another reason. */
  recordAdmission(): void {
    this.#lackedMs = Number.NEGATIVE_INFINITY
  }
}

export class Admission {
  readonly operations = new Limit(operationsMax)
  readonly waitingBytes = new Limit(waitingBytesMax)
  readonly sending = new SendBudget()

  /** True while budget or operation slots are scarce, so that stalled clients harm others. */
  get isContended(): boolean {
    return this.sending.isContended || this.operations.left < operationsMax / 8
  }

  /** Counts one operation, until `operations.giveBack(1)`. Throws OVERLOADED. */
  begin(): void {
    if (!this.operations.take(1)) throw overloaded(`this node is at its limit of ${operationsMax} operations`)
  }
}

export function overloaded(why: string, retryAfterMs = 100): StoreError {
  return new StoreError('OVERLOADED', `${why}: try again later, or another node`, { details: { retryAfterMs } })
}

export function noMoreStreams(code: 'OVERLOADED' | 'SHUTTING_DOWN'): StoreError {
  return new StoreError(code, 'chunk stream: this node is not accepting more streams; use another one')
}
