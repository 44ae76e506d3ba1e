/** Backups served by a meta node: concurrency and cancellation. */

import { expect } from 'chai'
import { BackupReader } from '../../../src/core/meta/schema/backup-format.ts'
import type { StoreError } from '../../../src/model/errors.ts'
import type { Duplex, NetServer } from '../../../src/ports/net.ts'
import { type BackupDeps, serveBackups } from '../../../src/meta/recovery/backup.ts'
import { simHasher } from '../../../src/sim/world/sinks.ts'
import { idleMs } from '../../../src/meta/peers/idle-guard.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { until } from '../../support/processes.ts'
import { MetaKit } from '../kit.ts'
import { silentLog } from '../../support/fakes/sinks.ts'

type Piece = holdfast.v1.BackupPiece.$Properties

/** A caller that reads only `room` messages. */
class Caller implements Duplex<Piece, unknown> {
  readonly got: Uint8Array[] = []
  ended = false
  failure: StoreError | undefined
  room: number
  ask: () => void = () => undefined
  drain: () => void = () => undefined
  readonly #closed: ((error: StoreError | undefined) => void)[] = []

  constructor(room: number) {
    this.room = room
  }

  send({ data }: Piece): boolean {
    this.got.push(data ?? new Uint8Array(0))
    return --this.room > 0
  }

  destroy(error?: StoreError): void {
    this.failure ??= error
    for (const closed of this.#closed.splice(0)) closed(error)
  }

  end(): void {
    this.ended = true
  }

  onMessage(handler: (message: unknown) => void): void {
    this.ask = () => handler({})
  }

  onDrain(handler: () => void): void {
    this.drain = handler
  }

  onClose(handler: (error: StoreError | undefined) => void): void {
    this.#closed.push(handler)
  }

  onEnd(): void {}
  pause(): void {}
  resume(): void {}
  traffic(): { receivedBytes: number; queuedBytes: number } {
    return { receivedBytes: 0, queuedBytes: 0 }
  }
}

describe('backups of a meta node', () => {
  let kit: MetaKit
  let stop: () => void
  let accept: (caller: Caller) => void
  let open = 0

  beforeEach(async () => {
    kit = await MetaKit.open(2)
    open = 0
    /** Counts open images, each of which pins space in the store. */
    const image = async (): ReturnType<typeof kit.machine.image> => {
      const { pieces, ...of } = await kit.machine.image()
      async function* counted(): AsyncGenerator<Uint8Array> {
        open++
        try {
          yield* pieces
        } finally {
          open--
        }
      }
      return { ...of, pieces: counted() }
    }
    const { machine, clock, control } = kit
    const deps = {
      env: { clock, hasher: simHasher, log: silentLog, metrics: {} },
      machine: { image, cluster: () => machine.cluster() },
      replicator: { barrier: () => Promise.resolve(), status: () => kit.status() },
      control,
    } as unknown as BackupDeps
    const server: Pick<NetServer, 'stream'> = {
      stream: (_method, handler) => {
        accept = (caller) => handler(caller as never, { signal: new AbortController().signal, peer: 'test' })
      },
    }
    stop = serveBackups(server as NetServer, deps)
  })

  function call(room: number): Caller {
    const caller = new Caller(room)
    accept(caller)
    caller.ask()
    return caller
  }

  it('are complete when they end normally', async () => {
    const caller = call(1000)
    await until('the end', () => caller.ended)
    const reader = new BackupReader((from, into, at) => simHasher.sumInto(from, into, at))
    for (const bytes of caller.got) reader.push(bytes)
    reader.finish()
    expect([caller.failure, open]).to.deep.equal([undefined, 0])
  })

  it('are limited to two at a time, and end when the node stops', async () => {
    const callers = [call(1), call(1)]
    await until('both wait for room', () => callers.every(({ got }) => got.length === 1))
    expect(call(1).failure?.code).to.equal('OVERLOADED')
    stop()
    expect(callers.map(({ failure }) => failure?.code)).to.deep.equal(['SHUTTING_DOWN', 'SHUTTING_DOWN'])
    await until('the images are closed', () => open === 0)
    expect(call(1).failure?.code).to.equal('SHUTTING_DOWN')
  })

  it('are aborted when the caller stops reading or disconnects', async () => {
    const callers = [call(1), call(1)]
    await until('both wait for room', () => callers.every(({ got }) => got.length === 1))
    callers[0]?.destroy()
    kit.clock.advance(idleMs)
    expect(callers[1]?.failure?.code).to.equal('TIMEOUT')
    await until('the images are closed', () => open === 0)
    const next = call(1000)
    await until('another one is made', () => next.ended)
  })
})
