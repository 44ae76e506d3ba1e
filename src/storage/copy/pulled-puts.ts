/**
 * Serves a client's put whose bytes come from another storage node of the cluster.
 *
 * Invariants: it is admitted, verified and acknowledged like any put (rpc/put.ts). The source is read with the client's
 * capability and under the put's own chunk id, so the client gains no right. Its address comes from the leader.
 */

import { IdleTimer } from '../../base/async/idle-timer.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { Semaphore } from '../../base/async/semaphore.ts'
import { emptyBytes } from '../../base/bytes.ts'
import { observedDelayMs } from '../../base/delay/observed-delay.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { formatChunkId, isNodeId, type NodeId } from '../../model/ids.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import { exactBytes, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Disks } from '../disks.ts'
import type { ClientLoad } from '../rpc/client-load.ts'
import { finishPut, planPut, type PutDoneOut, type PutPlan, tryBeginPut, waitForArena } from '../rpc/put.ts'
import type { ChunkWriter } from '../types.ts'
import { checkSums, refusalOf, sourceTimeoutMs, type WantedChunk } from './copy-order.ts'
import { PacedDials, type PacedStream } from './paced-dials.ts'
import { PullStreams } from './pull-streams.ts'

/** Each pull has a connection to itself. */
const pullsPerSource = 16
/** Within a site, a client asks for the shorter interval, because its commit waits for a pull that goes on. */
const progressMs = { usual: 1_000, wanted: 200 }
/** Such a client has the bytes, and sends them itself. Until then the pull holds a write buffer, and the put waits. */
const wantedTimeoutMs = 2_000

/** It covers a handshake or a retransmission on a full link. After it, a commit stops waiting for the pull. */
const silentMs = 600

interface PullPlan extends PutPlan {
  /** When the source was asked, or its last bytes were seen. Unset while the pull waits on this node. */
  heardMs?: number | undefined
  readonly trace: number
  readonly progressMs: number
  readonly timeoutMs: number
  readonly wanted: WantedChunk
  readonly source: { readonly node: NodeId; readonly disk: number; readonly capability: Uint8Array }
}

type PullResult = Pick<holdfast.v1.ChunkReply.$Properties, 'putDone' | 'sourceFailure'>

/** Throws like `planPut`. */
export function planPull(disks: Disks, begin: holdfast.v1.PutBegin, source: holdfast.v1.PutSource): PullPlan {
  if (begin.length > 0 || begin.data.length > 0 || begin.blockSums.length > 0 || !isNodeId(source.node)) {
    const advice = 'name the source by its node id, and send no length, data or block_sums'
    throw new StoreError('INVALID_ARGUMENT', `pull a chunk: ${advice}`)
  }
  exactBytes(begin.root, 'root', 8)
  const { id, disk, lease } = begin
  const { node, length } = source
  const { slot, request } = planPut(disks, { id, disk, lease, length, root: emptyBytes, blockSums: emptyBytes })
  // Copies: the fields are views on a receive buffer.
  const [root, capability] = [new Uint8Array(begin.root), new Uint8Array(source.capability)]
  return {
    slot,
    request: { ...request, root },
    withSums: true,
    trace: begin.trace,
    progressMs: begin.wantsProgress ? progressMs.wanted : progressMs.usual,
    timeoutMs: begin.wantsProgress ? wantedTimeoutMs : sourceTimeoutMs,
    wanted: { chunk: id, length, root },
    source: { node, disk: safeCounter(source.disk, 'disk'), capability },
  }
}

export class PulledPuts {
  readonly #env: Env
  readonly #disks: Disks
  readonly #clients: ClientLoad
  readonly #streams: PullStreams
  readonly #dials: PacedDials
  /** By source, so that a hung node delays no pull from another. */
  readonly #turns = new Map<NodeId, Semaphore>()

  constructor(env: Env, disks: Disks, clients: ClientLoad) {
    this.#clients = clients
    this.#env = env
    this.#disks = disks
    this.#streams = new PullStreams(env)
    this.#dials = new PacedDials(this.#streams)
  }

  /**
   * Rejects with this node's own failures. `onProgress` is called at intervals until the bytes are here. Each wait
   * before then has a timeout on this node.
   */
  async run(plan: PullPlan, signal: AbortSignal, onProgress: () => void): Promise<PullResult> {
    const report = (): Timer =>
      this.#env.clock.after(plan.progressMs, () => {
        timer = report()
        const nowMs = this.#env.clock.monotonicMs()
        if (
          plan.progressMs === progressMs.usual ||
          nowMs - (plan.heardMs ?? nowMs) < silentMs + 2 * observedDelayMs(this.#env.clock)
        )
          onProgress()
      })
    let timer = report()
    const filled = await this.#fill(plan, signal).finally(() => timer.cancel())
    if (!(filled instanceof StoreError)) return { putDone: await this.#commit(plan, filled) }
    const { code, message } = filled
    // The client renews its capabilities and asks again.
    if (code === 'CAPABILITY_EXPIRED' || signal.aborted) throw filled
    this.#env.log.info('copy source failed', { chunk: plan.request.id, node: plan.source.node, code, reason: message })
    return { sourceFailure: { code, message } }
  }

  close(): void {
    this.#streams.close()
  }

  async #commit(plan: PullPlan, writer: ChunkWriter): Promise<PutDoneOut> {
    const startMs = this.#env.clock.monotonicMs()
    const done = await finishPut(this.#disks, plan, writer)
    this.#clients.put(this.#env.clock.monotonicMs() - startMs, plan.request.length, plan.trace, plan.request.id)
    return done
  }

  /** Resolves to a writer that has all bytes, or to the source's failure. */
  async #fill(plan: PullPlan, signal: AbortSignal): Promise<ChunkWriter | StoreError> {
    const { node } = plan.source
    const addresses = await this.#disks.peers.of(node)
    let result: ChunkWriter | StoreError | undefined
    for (const address of addresses) {
      const turns = this.#turns.get(node) ?? new Semaphore(pullsPerSource)
      this.#turns.set(node, turns)
      const release = await turns.acquire(1, signal)
      result = await this.#fillFrom(plan, address, signal).finally(release)
      if (!(result instanceof StoreError) || result.code === 'CAPABILITY_EXPIRED') break
    }
    return result ?? new StoreError('NOT_FOUND', `pull a chunk: the meta leader gave no address for ${node}`)
  }

  async #fillFrom(
    plan: PullPlan,
    address: string,
    signal: AbortSignal,
    fresh = false,
  ): Promise<ChunkWriter | StoreError> {
    const writer = tryBeginPut(this.#disks, plan) ?? (await waitForArena(this.#disks, plan, this.#env.clock, signal))
    let paced: PacedStream | undefined
    try {
      paced = await this.#dials.take(address, plan.source.disk, fresh, signal)
      signal.throwIfAborted()
      await this.#receive(plan, paced, writer, signal)
      this.#streams.giveBack(paced.stream)
      return writer
    } catch (error) {
      writer.abort()
      const failure = asStoreError(error, 'pull a chunk')
      paced?.stream.destroy()
      paced?.settle(signal.aborted ? undefined : failure)
      // The source may have closed the stream while it was idle.
      const isStale = paced?.stream.mayBeStale === true && failure.code === 'UNAVAILABLE'
      return isStale ? this.#fillFrom(plan, address, signal, true) : failure
    }
  }

  #receive(plan: PullPlan, { stream, settle }: PacedStream, writer: ChunkWriter, signal: AbortSignal): Promise<void> {
    const { wanted, source, slot, timeoutMs } = plan
    const heard = (): void => void (plan.heardMs = this.#env.clock.monotonicMs())
    const doing = `pull chunk ${formatChunkId(wanted.chunk)} from ${source.node}`
    let left = wanted.length
    let polledBytes = stream.receivedBytes
    return new Promise((resolve, reject) => {
      const end = (error?: StoreError): void => {
        silence.cancel()
        stopListening()
        if (error === undefined) resolve()
        else reject(error)
      }
      const silence = new IdleTimer(this.#env.clock, {
        allowsDelay: true,
        timeoutMs,
        ...(plan.progressMs === progressMs.wanted && { pollMs: progressMs.wanted }),
        poll: () => {
          const before = polledBytes
          polledBytes = stream.receivedBytes
          if (polledBytes > before) heard()
          return polledBytes > before
        },
        onIdle: () => end(new StoreError('TIMEOUT', `${doing}: no data received for ${timeoutMs} ms`)),
      })
      const stopListening = onAbort(signal, () => end(new StoreError('CANCELLED', `${doing}: the caller went away`)))
      const message = ({ failure, getBegin, getData }: holdfast.v1.ChunkReply): void => {
        silence.touch()
        heard()
        settle()
        try {
          if (failure?.code === 'CAPABILITY_EXPIRED') throw new StoreError(failure.code, failure.message)
          if (failure) throw refusalOf(doing, stream.address, failure).error
          if (getBegin) checkSums(this.#env, wanted, getBegin)
          if (!getData) return
          writer.write(getData.data)
          slot.room.moved(getData.data.length)
          left -= getData.data.length
          pieceMemory.giveBack(getData.data)
          if (left === 0) end()
        } catch (error) {
          end(asStoreError(error, doing))
        }
      }
      silence.start()
      heard()
      stream.request(
        { id: wanted.chunk, disk: source.disk, capability: source.capability },
        { message, closed: (error) => end(error ?? new StoreError('UNAVAILABLE', `${doing}: the stream ended early`)) },
      )
    })
  }
}
