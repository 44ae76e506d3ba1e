/**
 * Limits the new connections to each source disk that have had no reply yet. On a busy machine, dozens of concurrent TLS
 * handshakes all finish late, so all of their pulls time out.
 *
 * Invariant: a connection that fails before its first reply also fails the pulls that wait, so a silent source costs
 * them one timeout.
 */

import { Semaphore } from '../../base/async/semaphore.ts'
import type { StoreError } from '../../model/errors.ts'
import type { PullStream, PullStreams } from './pull-streams.ts'

const dialsPerSource = 2

interface Source {
  readonly dials: Semaphore
  failure?: StoreError
}

export interface PacedStream {
  readonly stream: PullStream
  /** Call it at the first reply, and when the pull ends. `failure` is an error of the source. The first call counts. */
  settle(failure?: StoreError): void
}

export class PacedDials {
  readonly #streams: PullStreams
  /** By disk and address, so that a hung disk fails no pull from another. */
  readonly #sources = new Map<string, Source>()

  constructor(streams: PullStreams) {
    this.#streams = streams
  }

  /** An idle stream, or a new one when its turn comes. `fresh` forces a new one. */
  async take(address: string, disk: number, fresh: boolean, signal: AbortSignal): Promise<PacedStream> {
    const takeIdle = (): PacedStream | undefined => {
      const stream = fresh ? undefined : this.#streams.takeIdle(address)
      return stream && { stream, settle: () => undefined }
    }
    return takeIdle() ?? (await this.#inTurn(`${disk} ${address}`, address, takeIdle, signal))
  }

  async #inTurn(
    key: string,
    address: string,
    takeIdle: () => PacedStream | undefined,
    signal: AbortSignal,
  ): Promise<PacedStream> {
    const source = this.#sources.get(key) ?? { dials: new Semaphore(dialsPerSource) }
    this.#sources.set(key, source)
    const earlier = source.failure
    const release = await source.dials.acquire(1, signal)
    let isSettled = false
    const settle = (failure?: StoreError): void => {
      if (isSettled) return
      isSettled = true
      if (failure !== undefined) source.failure = failure
      release()
      if (source.dials.isIdle) this.#sources.delete(key)
    }
    try {
      if (source.failure !== undefined && source.failure !== earlier) throw source.failure
      const idle = takeIdle()
      if (idle === undefined) return { stream: this.#streams.take(address, true), settle }
      settle()
      return idle
    } catch (error) {
      settle()
      throw error
    }
  }
}
