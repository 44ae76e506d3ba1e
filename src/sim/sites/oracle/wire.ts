/** Watches the chunk streams of one of the replicator's clients, independently of the client's own counters. */

import { limits } from '../../../model/limits.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Duplex, NetClient } from '../../../ports/net.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { storageMethods } from '../../../wire/methods.ts'
import type { Count } from '../counts.ts'

type Request = holdfast.v1.ChunkRequest.$Properties
type ChunkStream = Duplex<Request, holdfast.v1.ChunkReply>

/** How far transfers may run ahead of the rate. A read may add one block. */
const aheadMs = 150

interface WireDeps {
  readonly clock: Clock
  readonly bytesPerSecond: number
  readonly count: Count
  readonly fail: (error: Error) => void
}

export class WireWatch {
  readonly #deps: WireDeps
  /** By chunk: its uploads, less the failures that justify another. */
  readonly #uploads = new Map<number, number>()
  /** Chunks that the client has read. It reads its own back to replace fenced replicas. */
  readonly #read = new Set<number>()
  readonly #dueMs = { sent: 0, requested: 0 }
  /** Bytes of gets that ended early. Their retries start at once, and delay later reads. */
  #retryBytes = 0

  constructor(deps: WireDeps) {
    this.#deps = deps
  }

  watch(net: NetClient): NetClient {
    return {
      ...net,
      open: (address, method) => {
        const stream = net.open(address, method)
        if (method.path === storageMethods.chunks.path) this.#watchStream(stream as ChunkStream)
        return stream
      },
    }
  }

  #watchStream(stream: ChunkStream): void {
    const open = new Map<number, Request>()
    const failed = (request: number): void => {
      const { putBegin, get } = open.get(request) ?? {}
      open.delete(request)
      if (putBegin) this.#addUploads(putBegin.id ?? 0, -1)
      this.#retryBytes += get?.length ?? 0
    }
    const [send, onMessage] = [stream.send.bind(stream), stream.onMessage.bind(stream)]
    const onClose = stream.onClose.bind(stream)
    stream.send = (message, sent) => {
      if (message.cancel) failed(message.request ?? 0)
      else if (!message.putData) open.set(message.request ?? 0, message)
      this.#sent(message)
      return send(message, sent)
    }
    stream.onMessage = (handler) =>
      onMessage((reply) => {
        if (reply.putDone && open.get(reply.request)?.putBegin?.source) this.#deps.count('replicas pulled')
        if (reply.failure || reply.sourceFailure) failed(reply.request)
        else if (reply.putDone || reply.getData) open.delete(reply.request)
        handler(reply)
      })
    stream.onClose = (handler) =>
      onClose((error) => {
        for (const request of open.keys()) failed(request)
        handler(error)
      })
  }

  #addUploads(chunk: number, count: number): void {
    this.#uploads.set(chunk, (this.#uploads.get(chunk) ?? 0) + count)
  }

  #sent({ putBegin, putData, get }: Request): void {
    const { clock, count, fail } = this.#deps
    const data = putData?.data ?? putBegin?.data
    if (data) this.#checkRate('sent', data.length, () => 0)
    if (get) {
      this.#read.add(get.id ?? 0)
      this.#checkRate('requested', get.length ?? 0, () => limits.blockBytes + this.#retryBytes)
    }
    if (!putBegin || putBegin.source) return
    const chunk = putBegin.id ?? 0
    count(this.#uploads.has(chunk) ? 'chunks sent again' : 'chunks sent')
    this.#addUploads(chunk, 1)
    // A client retries the operations of a silent stream just before that stream closes.
    clock.after(1, () => {
      if ((this.#uploads.get(chunk) ?? 0) <= 1 || this.#read.has(chunk)) return
      fail(new Error(`the replicator sent chunk ${chunk} again although no transfer of it had failed`))
    })
  }

  #checkRate(kind: 'sent' | 'requested', bytes: number, slackBytes: () => number): void {
    const { clock, bytesPerSecond, count, fail } = this.#deps
    if (bytesPerSecond === 0) return
    count('transfers under a rate')
    const nowMs = clock.monotonicMs()
    this.#dueMs[kind] = Math.max(this.#dueMs[kind], nowMs) + (1000 * bytes) / bytesPerSecond
    const excess = Math.floor(((this.#dueMs[kind] - nowMs - aheadMs) * bytesPerSecond) / 1000)
    if (excess <= 0) return
    clock.after(1, () => {
      if (excess > slackBytes()) fail(new Error(`the replicator ${kind} ${excess} bytes more than its rate allows`))
    })
  }
}
