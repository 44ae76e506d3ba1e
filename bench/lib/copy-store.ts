/**
 * One of the three store processes of the data path baseline. It only writes and reads payloads, with no checksums,
 * index or names.
 *
 * Payloads have a fixed size, a power of two. A put is acknowledged with one byte once it is durable. A get is one
 * byte, and requests the file's next payload. Writes use group commit, like the disk engine. They bypass the page cache
 * and go to new or recycled files, as the benchmark requests.
 */

import { mkdirSync } from 'node:fs'
import { openExtentFiles } from '../../src/drivers/fs/extents.ts'
import type { ExtentFile } from '../../src/ports/extents.ts'
import { serveGrpc, serveTcp, type Peer, type Transport } from './copy-wire.ts'

/** Space for payloads that wait for the disk. */
const ringBytes = 64 << 20
/** The sender is paused while less space than this is free. */
const marginBytes = 4 << 20
/** The maximum size of one write. */
const writeBytesMax = 16 << 20

/** Bytes of one read, and of one message. */
const unitBytes = 512 * 1024
/** Units of read-ahead. */
const unitsAhead = 16

export interface CopyTask {
  readonly transport: Transport
  readonly directory: string
}

/** What the bench sets before each run. */
export interface CopyRun {
  readonly kind: 'put' | 'get'
  readonly bytes: number
  readonly space: 'fresh' | 'recycled'
}

/** A file that was written before; gets read it once, from its beginning. */
export const writtenFileBytes: number = 2 ** 30
/** A new file is larger, so that a run never writes the same position twice. */
const freshFileBytes = 3 * 2 ** 30

/** The files of a store process. */
class CopyFiles {
  readonly #directory: string
  #number = 1
  #written: ExtentFile | undefined

  constructor(directory: string) {
    this.#directory = directory
  }

  /** A file whose space was never written, or one that was written from end to end. */
  async take(space: CopyRun['space']): Promise<ExtentFile> {
    const files = await openExtentFiles(this.#directory)
    if (space === 'recycled' && this.#written !== undefined) return this.#written
    if (space === 'fresh') return files.create(this.#number++, freshFileBytes)
    const file = await files.create(this.#number++, writtenFileBytes)
    const filler = files.arena(writeBytesMax).fill(0x5a)
    for (let at = 0; at < file.size; at += filler.length) await file.write(filler, at)
    await file.sync()
    this.#written = file
    return file
  }

  /** Gives a fresh file's space back. */
  async giveBack(file: ExtentFile): Promise<void> {
    if (file === this.#written) return
    await file.close()
    await (await openExtentFiles(this.#directory)).remove(file.number)
  }
}

/** Any error in a baseline ends the process, and with it the benchmark. */
function fail(error: unknown): never {
  process.stderr.write(`floor: ${String(error)}\n`)
  process.exit(1)
}

interface Session {
  take(piece: Uint8Array): void
}

/** Writes one client's payloads through a ring buffer. Pauses a sender that is ahead of the disk. */
class CopyWriter implements Session {
  readonly #file: ExtentFile
  readonly #payload: number
  readonly #peer: Peer
  readonly #ring: Uint8Array
  /** Bytes since the beginning: received, and on disk. Their places in the ring are these modulo its size. */
  #received = 0
  #durable = 0
  #writing = false
  #paused = false
  #fileAt = 0

  constructor(file: ExtentFile, payload: number, peer: Peer, ring: Uint8Array) {
    this.#file = file
    this.#payload = payload
    this.#peer = peer
    this.#ring = ring
  }

  take(piece: Uint8Array): void {
    const at = this.#received % ringBytes
    const first = Math.min(piece.length, ringBytes - at)
    this.#ring.set(piece.subarray(0, first), at)
    if (first < piece.length) this.#ring.set(piece.subarray(first), 0)
    this.#received += piece.length
    if (!this.#paused && ringBytes - (this.#received - this.#durable) < marginBytes) {
      this.#paused = true
      this.#peer.pause()
    }
    if (!this.#writing) this.#write().catch(fail)
  }

  async #write(): Promise<void> {
    this.#writing = true
    for (;;) {
      const at = this.#durable % ringBytes
      const arrived = this.#received - this.#durable
      const group = Math.min(arrived, ringBytes - at, this.#file.size - this.#fileAt, writeBytesMax)
      const bytes = group - (group % this.#payload)
      if (bytes === 0) break
      await this.#file.write(this.#ring.subarray(at, at + bytes), this.#fileAt)
      await this.#file.sync()
      this.#durable += bytes
      this.#fileAt = (this.#fileAt + bytes) % this.#file.size
      this.#peer.send(new Uint8Array(bytes / this.#payload)).catch(fail)
      if (this.#paused && ringBytes - (this.#received - this.#durable) >= marginBytes) {
        this.#paused = false
        this.#peer.resume()
      }
    }
    this.#writing = false
  }
}

/** Sends what one client asks for, in order, reading ahead while earlier units are on their way. */
class CopyReader implements Session {
  readonly #file: ExtentFile
  readonly #unit: number
  readonly #unitsEach: number
  readonly #peer: Peer
  readonly #buffers: Uint8Array[] = []
  #wanted = 0
  #ahead = 0
  #at = 0
  #sent: Promise<void> = Promise.resolve()

  constructor(file: ExtentFile, payload: number, peer: Peer) {
    this.#file = file
    this.#unit = Math.min(payload, unitBytes)
    this.#unitsEach = payload / this.#unit
    this.#peer = peer
  }

  take(piece: Uint8Array): void {
    this.#wanted += piece.length * this.#unitsEach
    this.#pump()
  }

  #pump(): void {
    while (this.#wanted > 0 && this.#ahead < unitsAhead) {
      this.#wanted--
      this.#ahead++
      const buffer = this.#buffers.pop() ?? new Uint8Array(this.#unit)
      const read = this.#file.read(buffer, this.#at)
      this.#at = (this.#at + this.#unit) % this.#file.size
      this.#sent = this.#sent.then(async () => {
        await read
        await this.#peer.send(buffer)
        this.#buffers.push(buffer)
        this.#ahead--
        this.#pump()
      })
      this.#sent.catch(fail)
    }
  }
}

/** The store process. Reports its port, then prepares for each announced run. Exits with its parent. */
export async function runCopyStore(text: string): Promise<void> {
  const task = JSON.parse(text) as CopyTask
  mkdirSync(task.directory, { recursive: true })
  const files = new CopyFiles(task.directory)
  const ring = (await openExtentFiles(task.directory)).arena(ringBytes)
  let run: CopyRun | undefined
  let file: ExtentFile | undefined
  const open = (peer: Peer): Session => {
    if (run === undefined || file === undefined) throw new Error('a client came before the run')
    return run.kind === 'put' ? new CopyWriter(file, run.bytes, peer, ring) : new CopyReader(file, run.bytes, peer)
  }
  process.on('message', (next: CopyRun) => {
    const prepare = async (): Promise<void> => {
      if (file !== undefined) await files.giveBack(file)
      file = await files.take(next.space)
      run = next
      process.send?.({ ready: true })
    }
    prepare().catch(fail)
  })
  process.on('disconnect', () => process.exit(0))
  const port = await (task.transport === 'tcp' ? serveTcp(open) : serveGrpc(open))
  process.send?.({ port })
}
