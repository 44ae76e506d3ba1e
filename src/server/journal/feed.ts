/** Reads the applied entries of this machine's meta node, one piece for each request. */

import { onAbort } from '../../base/async/on-abort.ts'
import type { StoreError } from '../../model/errors.ts'
import type { Mark } from '../../model/history/mark.ts'
import type { Duplex, NetClient } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaMethods } from '../../wire/methods.ts'

/** How a machine reaches its own meta node. */
export interface MemberLink {
  readonly net: Pick<NetClient, 'open'>
  readonly address: string
}

export class JournalFeed {
  readonly #stream: Duplex<holdfast.v1.JournalRequest.$Properties, holdfast.v1.JournalPiece>
  readonly #stopListening: () => void
  readonly #stopping: AbortSignal
  /** At most two: a request to stop can cross a piece. */
  readonly #pieces: holdfast.v1.JournalPiece[] = []
  #from: Mark | undefined
  #isClosed = false
  #wake: () => void = () => {}
  /** Set when the stream has broken. */
  failure: StoreError | undefined

  /** Once `stopping` has aborted, the feed ends after the last committed entry. */
  constructor({ net, address }: MemberLink, from: Mark | undefined, stopping: AbortSignal) {
    this.#from = from && { leadership: from.leadership, index: from.index }
    this.#stopping = stopping
    this.#stream = net.open(address, metaMethods.journal)
    this.#stream.onMessage((piece) => {
      this.#pieces.push(piece)
      this.#wake()
    })
    this.#stream.onEnd(() => this.#stream.end())
    this.#stream.onClose((error) => {
      this.failure = error
      this.#isClosed = true
      this.#wake()
    })
    this.#stopListening = onAbort(stopping, () => this.#wake())
  }

  /** Undefined at the end. */
  async next(): Promise<holdfast.v1.JournalPiece | undefined> {
    while (this.#pieces.length === 0 && !this.#isClosed) {
      this.#stream.send({ ...this.#from, isStopping: this.#stopping.aborted })
      this.#from = undefined
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    if (this.#pieces.length === 0 && this.failure !== undefined) throw this.failure
    return this.#pieces.shift()
  }

  close(): void {
    this.#stopListening()
    if (!this.#isClosed) this.#stream.destroy()
  }
}
